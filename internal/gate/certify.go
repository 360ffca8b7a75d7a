package gate

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net/url"
	"slices"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/config/policy"
)

// certify renews the certificates if that is due, and updates the CA bundle. It returns the certificate to serve, or
// nil if the webhook is not configured. address is that of the webhook's URL, or empty if it uses a Service.
func (s *Server) certify(ctx context.Context) (served *tls.Certificate, address string, err error) {
	err = retry.RetryOnConflict(retry.DefaultBackoff, func() error { // another replica does the same
		configurations := s.Client.AdmissionregistrationV1().MutatingWebhookConfigurations()
		stored, err := configurations.Get(ctx, policy.WebhookName, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			served = nil // the configuration has just been deleted
			return nil
		}
		if err != nil {
			return fmt.Errorf("reading the webhook's configuration: %w", err)
		}
		certificates, err := s.renew(ctx)
		if err != nil {
			return err
		}
		trusting := stored.DeepCopy()
		for i := range trusting.Webhooks {
			trusting.Webhooks[i].ClientConfig.CABundle = certificates.bundle()
		}
		if !equality.Semantic.DeepEqual(stored, trusting) {
			if _, err := configurations.Update(ctx, trusting, metav1.UpdateOptions{}); err != nil {
				return err
			}
		}
		served, address = &certificates.served(s.Terms).tls, addressIn(stored)
		return nil
	})
	return served, address, err
}

// addressIn returns the webhook's host and port, if its configuration names a URL.
func addressIn(configuration *admissionregistrationv1.MutatingWebhookConfiguration) string {
	for _, w := range configuration.Webhooks {
		if place, err := url.Parse(ptr.Deref(w.ClientConfig.URL, "")); err == nil && place.Host != "" {
			return place.Host
		}
	}
	return ""
}

// renew returns the Secret's certificates, and stores them if they have changed.
func (s *Server) renew(ctx context.Context) (certificates, error) {
	secrets := s.Client.CoreV1().Secrets(s.Namespace)
	secret, err := secrets.Get(ctx, policy.WebhookName, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("reading the webhook's certificates: %w", err)
	}
	renewed, err := readCertificates(secret.Data).renewed(s.Terms, s.Namespace)
	if err != nil {
		return nil, err
	}
	data := renewed.data()
	if slices.Equal(slices.Sorted(maps.Keys(data)), slices.Sorted(maps.Keys(secret.Data))) {
		return renewed, nil
	}
	secret.Data = data
	secret.Type = corev1.SecretTypeOpaque
	_, err = secrets.Update(ctx, secret, metav1.UpdateOptions{})
	return renewed, err // unwrapped, so that a conflict is retried
}
