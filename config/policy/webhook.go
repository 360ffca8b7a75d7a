package policy

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// WebhookName is the name of the webhook's configuration, and of its Service and certificate Secret
// in the controller's namespace.
const WebhookName = "distlock-gate"

// WebhookTimeoutSeconds is how long the API server waits for a response.
const WebhookTimeoutSeconds = 5

// Webhooks returns one webhook for each mutating policy, for a controller that runs in the given
// namespace. The controller adds the CA bundle.
func Webhooks(namespace string) (*admissionregistrationv1.MutatingWebhookConfiguration, error) {
	all, err := All(namespace)
	if err != nil {
		return nil, err
	}
	c := &admissionregistrationv1.MutatingWebhookConfiguration{
		TypeMeta:   metav1.TypeMeta{APIVersion: admissionregistrationv1.SchemeGroupVersion.String(), Kind: "MutatingWebhookConfiguration"},
		ObjectMeta: metav1.ObjectMeta{Name: WebhookName},
	}
	for _, o := range all {
		switch o := o.(type) {
		case *admissionregistrationv1.MutatingAdmissionPolicy:
			c.Webhooks = append(c.Webhooks, webhookOf(o, namespace))
		case *admissionregistrationv1.MutatingAdmissionPolicyBinding:
			if match := o.Spec.MatchResources; match != nil {
				c.Webhooks[len(c.Webhooks)-1].ObjectSelector = match.ObjectSelector
			}
		}
	}
	return c, nil
}

func webhookOf(p *admissionregistrationv1.MutatingAdmissionPolicy, namespace string) admissionregistrationv1.MutatingWebhook {
	w := admissionregistrationv1.MutatingWebhook{
		Name: webhookName(p.Name),
		ClientConfig: admissionregistrationv1.WebhookClientConfig{Service: &admissionregistrationv1.ServiceReference{
			Namespace: namespace, Name: WebhookName, Path: ptr.To(WebhookPath(p.Name)),
		}},
		FailurePolicy:           p.Spec.FailurePolicy,
		ReinvocationPolicy:      ptr.To(p.Spec.ReinvocationPolicy),
		NamespaceSelector:       unlessEmpty(p.Spec.MatchConstraints.NamespaceSelector),
		MatchConditions:         p.Spec.MatchConditions,
		SideEffects:             ptr.To(admissionregistrationv1.SideEffectClassNone),
		TimeoutSeconds:          ptr.To[int32](WebhookTimeoutSeconds),
		AdmissionReviewVersions: []string{"v1"},
	}
	for _, rule := range p.Spec.MatchConstraints.ResourceRules {
		w.Rules = append(w.Rules, rule.RuleWithOperations)
	}
	return w
}

// unlessEmpty omits an empty selector. The chart adds its own, and so do some managed clusters.
func unlessEmpty(s *metav1.LabelSelector) *metav1.LabelSelector {
	if s == nil || len(s.MatchLabels)+len(s.MatchExpressions) == 0 {
		return nil
	}
	return s
}

func webhookName(policy string) string {
	return strings.TrimPrefix(policy, "distlock-") + "." + v1alpha1.GroupVersion.Group
}

// WebhookPath returns the URL path at which the named policy is served.
func WebhookPath(name string) string { return "/" + name }

// CompareWebhooks returns the names of the shipped webhooks that an installed configuration lacks or has modified.
func CompareWebhooks(want, have *admissionregistrationv1.MutatingWebhookConfiguration) (missing, modified []string, err error) {
	for _, w := range want.Webhooks {
		i := slices.IndexFunc(have.Webhooks, func(h admissionregistrationv1.MutatingWebhook) bool { return h.Name == w.Name })
		if i < 0 {
			missing = append(missing, w.Name)
			continue
		}
		same, err := sameWebhook(*w.DeepCopy(), have.Webhooks[i])
		if err != nil {
			return nil, nil, err
		}
		if !same {
			modified = append(modified, w.Name)
		}
	}
	return missing, modified, nil
}

// sameWebhook reports whether a webhook matches this version, apart from its address and its
// namespaceSelector. AKS and GKE Autopilot add a selector to every webhook. That is safe, because
// distlock-check-request rejects annotated Jobs in an excluded namespace.
func sameWebhook(want, have admissionregistrationv1.MutatingWebhook) (bool, error) {
	want.ClientConfig = admissionregistrationv1.WebhookClientConfig{}
	have.ClientConfig = admissionregistrationv1.WebhookClientConfig{}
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
	return reflect.DeepEqual(SingleSpaced(a), SingleSpaced(b)), err
}
