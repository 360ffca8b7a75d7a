package policies

import (
	"context"
	"fmt"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/config/policy"
)

// webhookFaults is like findFaults for the webhook gate.
func webhookFaults(ctx context.Context, cluster client.Reader, namespace string) (faults []string, fingerprint string, err error) {
	want, err := policy.Webhooks(namespace)
	if err != nil {
		return nil, "", err
	}
	have := &admissionregistrationv1.MutatingWebhookConfiguration{}
	err = cluster.Get(ctx, client.ObjectKeyFromObject(want), have)
	if apierrors.IsNotFound(err) {
		return []string{"MutatingWebhookConfiguration " + want.Name + " is missing: before Kubernetes 1.36, apply config/older instead of config/default"}, "", nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("reading the webhook's configuration: %w", err)
	}
	missing, modified, err := policy.CompareWebhooks(want, have)
	for _, name := range missing {
		faults = append(faults, "MutatingWebhookConfiguration "+want.Name+", webhook "+name+" is missing")
	}
	for _, name := range modified {
		faults = append(faults, "MutatingWebhookConfiguration "+want.Name+", webhook "+name+" does not match this version")
	}
	return faults, string(have.UID) + " ", err
}
