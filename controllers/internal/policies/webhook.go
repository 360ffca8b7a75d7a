package policies

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/gate"

	"github.com/distlock-dev/distlock/config/policy"
)

// webhookFaults does the same as findFaults, for the webhook that is the gate before
// Kubernetes 1.36.
func webhookFaults(ctx context.Context, cluster client.Reader, namespace string) (faults []string, fingerprint string, err error) {
	want, err := gate.Configuration(namespace)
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
	for _, w := range want.Webhooks {
		i := slices.IndexFunc(have.Webhooks, func(h admissionregistrationv1.MutatingWebhook) bool { return h.Name == w.Name })
		name := "MutatingWebhookConfiguration " + want.Name + ", webhook " + w.Name
		if i < 0 {
			faults = append(faults, name+" is missing")
			continue
		}
		same, err := sameWebhook(w, have.Webhooks[i])
		if err != nil {
			return nil, "", err
		}
		if !same {
			faults = append(faults, name+" does not match this version")
		}
	}
	return faults, string(have.UID) + " ", nil
}

// sameWebhook reports whether a webhook matches this version, apart from its address and its
// namespaceSelector. AKS and GKE Autopilot add a selector to every webhook. That is safe, because
// distlock-check-request rejects annotated Jobs in an excluded namespace.
func sameWebhook(want, have admissionregistrationv1.MutatingWebhook) (bool, error) {
	want.ClientConfig, have.ClientConfig = admissionregistrationv1.WebhookClientConfig{}, admissionregistrationv1.WebhookClientConfig{}
	want.MatchPolicy = ptr.To(admissionregistrationv1.Equivalent)
	want.NamespaceSelector = have.NamespaceSelector
	want.ObjectSelector = cmp.Or(want.ObjectSelector, &metav1.LabelSelector{})
	for i := range want.Rules {
		want.Rules[i].Scope = ptr.To(admissionregistrationv1.AllScopes)
	}
	a, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&want)
	if err != nil {
		return false, err
	}
	b, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&have)
	return reflect.DeepEqual(policy.SingleSpaced(a), policy.SingleSpaced(b)), err
}
