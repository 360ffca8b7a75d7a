package gate

import (
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
)

// Name is that of the webhook's configuration, of its Service and of the Secret with its
// certificates, the latter two in the controller's namespace.
const Name = "distlock-gate"

// timeoutSeconds is how long the API server waits for an answer.
const timeoutSeconds = 5

// Configuration is the webhook's, derived from the policies: one webhook for each, which
// sees what the policy would. Who may be trusted, the controller writes into it. namespace is the
// controller's.
func Configuration(namespace string) (*admissionregistrationv1.MutatingWebhookConfiguration, error) {
	policies, err := policy.Mutating(namespace)
	if err != nil {
		return nil, err
	}
	c := &admissionregistrationv1.MutatingWebhookConfiguration{
		TypeMeta:   metav1.TypeMeta{APIVersion: admissionregistrationv1.SchemeGroupVersion.String(), Kind: "MutatingWebhookConfiguration"},
		ObjectMeta: metav1.ObjectMeta{Name: Name},
	}
	for _, p := range policies {
		c.Webhooks = append(c.Webhooks, webhookOf(p, namespace))
	}
	return c, nil
}

func webhookOf(p *admissionregistrationv1.MutatingAdmissionPolicy, namespace string) admissionregistrationv1.MutatingWebhook {
	w := admissionregistrationv1.MutatingWebhook{
		Name: strings.TrimPrefix(p.Name, "distlock-") + "." + v1alpha1.GroupVersion.Group,
		ClientConfig: admissionregistrationv1.WebhookClientConfig{Service: &admissionregistrationv1.ServiceReference{
			Namespace: namespace, Name: Name, Path: ptr.To(pathOf(p.Name)),
		}},
		FailurePolicy:           p.Spec.FailurePolicy,
		ReinvocationPolicy:      ptr.To(p.Spec.ReinvocationPolicy),
		ObjectSelector:          p.Spec.MatchConstraints.ObjectSelector,
		MatchConditions:         p.Spec.MatchConditions,
		SideEffects:             ptr.To(admissionregistrationv1.SideEffectClassNone),
		TimeoutSeconds:          ptr.To[int32](timeoutSeconds),
		AdmissionReviewVersions: []string{"v1"},
	}
	for _, rule := range p.Spec.MatchConstraints.ResourceRules {
		w.Rules = append(w.Rules, rule.RuleWithOperations)
	}
	return w
}

// pathOf is where a policy is served.
func pathOf(name string) string { return "/" + name }
