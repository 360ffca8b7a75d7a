package doctor

// The controller can write the namespace selectors of its webhooks, and so can an attacker who has its token. A wider
// selector sends the Jobs of more namespaces to the webhook, which can change them. Platforms such as AKS also edit the
// selectors, but only to exclude namespaces. So a selector is compared by what it admits, and not by its text.

import (
	"context"
	"fmt"
	"slices"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// checkWebhookSelectors warns of webhooks that select more namespaces than the installation gave them.
func (d *doctor) checkWebhookSelectors(ctx context.Context, c *Check) {
	var have admissionregistrationv1.MutatingWebhookConfiguration
	if err := d.Get(ctx, client.ObjectKey{Name: policy.WebhookName}, &have); err != nil {
		return // there is no webhook, or checkPolicies reports the error
	}
	widened, err := widenedWebhooks(have.Webhooks, d.selector)
	if c.read("the webhook's selectors", err) && len(widened) > 0 {
		c.warnf("WebhookWidened", remedy.RecreateWebhook.Text(),
			"The namespaceSelector of these webhooks admits more namespaces than the installation's: %s", diagnosis.Summarize(widened))
	}
}

// widenedWebhooks returns the name and the selector of each webhook that admits more than in an installation with
// the given scope.
func widenedWebhooks(installed []admissionregistrationv1.MutatingWebhook, scope *metav1.LabelSelector) ([]string, error) {
	intended, err := policy.WebhookSelectors(scope)
	if err != nil {
		return nil, err
	}
	var widened []string
	for _, w := range installed {
		have, err := metav1.LabelSelectorAsSelector(w.NamespaceSelector)
		if err != nil {
			return nil, err
		}
		want, err := metav1.LabelSelectorAsSelector(intended[w.Name])
		if err != nil {
			return nil, err
		}
		if admitsMore(have, want) {
			widened = append(widened, fmt.Sprintf("%s (%q instead of %q)", w.Name, have, want))
		}
	}
	return widened, nil
}

// admitsMore reports whether have admits a value of a label, or its absence, that want rejects.
func admitsMore(have, want labels.Selector) bool {
	present, _ := have.Requirements()
	required, _ := want.Requirements()
	for _, r := range required {
		sameKey := slices.DeleteFunc(slices.Clone(present), func(p labels.Requirement) bool { return p.Key() != r.Key() })
		admitted := labels.NewSelector().Add(sameKey...)
		for _, sample := range labelSamples(r.Key(), append(sameKey, r)) {
			if admitted.Matches(sample) && !r.Matches(sample) {
				return true
			}
		}
	}
	return false
}

// labelSamples returns each case that requirements on a label can distinguish: its absence, a value that they do not
// name, and each value that they name.
func labelSamples(key string, requirements labels.Requirements) []labels.Set {
	const unnamed = "?" // not a valid label value
	samples := []labels.Set{{}, {key: unnamed}}
	for _, r := range requirements {
		for _, value := range r.ValuesUnsorted() {
			samples = append(samples, labels.Set{key: value})
		}
	}
	return samples
}
