package policy

import (
	"cmp"
	"slices"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// ScopeBinding is the ValidatingAdmissionPolicyBinding whose namespace selector defines the scope of an
// installation. It exists with both gates.
const ScopeBinding = "distlock-check-pods"

// Scoped lists the policies whose bindings and webhooks have the scope as their namespace selector. The others
// apply everywhere. They select gated objects, which must stay protected if their namespace leaves the scope,
// confine the controller, or reject a request for a lock that nothing would serve.
var Scoped = []string{
	"distlock-gate-jobs", "distlock-gate-late-jobs", "distlock-gate-cronjobs", "distlock-gate-claims", "distlock-keep-jobs",
	ScopeBinding, "distlock-check-spelling", "distlock-guard-cronjobs", "distlock-warn-cronjobs", "distlock-warn-once", "distlock-warn-workloads",
}

// IsMutating reports whether the named policy is part of the gate.
func IsMutating(name string) bool {
	return strings.HasPrefix(name, "distlock-gate-") || strings.HasPrefix(name, "distlock-keep-")
}

// ScopedWebhooks returns the names of the webhooks that have the scope as their namespace selector. That of
// distlock-gate-late-jobs keeps its own, because a webhook can have only one.
func ScopedWebhooks() (names []string) {
	for _, name := range Scoped {
		if IsMutating(name) && name != "distlock-gate-late-jobs" {
			names = append(names, webhookName(name))
		}
	}
	return names
}

// WebhookSelectors returns the namespace selector that an installation with the given scope gives to each webhook, by
// the webhook's name. A webhook that selects every namespace has an empty selector. It fails if the embedded policies
// are invalid.
func WebhookSelectors(scope *metav1.LabelSelector) (map[string]*metav1.LabelSelector, error) {
	shipped, err := Webhooks(v1alpha1.ControllerNamespace)
	if err != nil {
		return nil, err
	}
	selectors := map[string]*metav1.LabelSelector{}
	for _, w := range shipped.Webhooks {
		selectors[w.Name] = cmp.Or(w.NamespaceSelector, &metav1.LabelSelector{})
	}
	for _, name := range ScopedWebhooks() {
		selectors[name] = scope
	}
	return selectors, nil
}

// ScopeOf returns the namespace selector of a binding. An empty one selects every namespace.
func ScopeOf(binding *admissionregistrationv1.ValidatingAdmissionPolicyBinding) *metav1.LabelSelector {
	if match := binding.Spec.MatchResources; match != nil && match.NamespaceSelector != nil {
		return match.NamespaceSelector
	}
	return &metav1.LabelSelector{}
}

// withoutAllowedSelectors returns a binding without the selectors that are no modification: the scope on a scoped binding, any
// namespace selector on one that only warns, and the shipped object selector, which its policy repeats.
func withoutAllowedSelectors(o, shipped runtime.Object, scope *metav1.LabelSelector) runtime.Object {
	o = o.DeepCopyObject()
	field := matchResourcesOf(o)
	if field == nil || *field == nil {
		return o
	}
	allowed := &admissionregistrationv1.MatchResources{
		NamespaceSelector: &metav1.LabelSelector{}, ObjectSelector: &metav1.LabelSelector{}, MatchPolicy: new(admissionregistrationv1.Equivalent),
	}
	match := *field
	switch name := o.(metav1.Object).GetName(); {
	case strings.HasPrefix(name, "distlock-warn-"):
		allowed.NamespaceSelector = match.NamespaceSelector
	case slices.Contains(Scoped, name):
		allowed.NamespaceSelector = scope
	}
	if own := *matchResourcesOf(shipped); own != nil && unlessEmpty(match.ObjectSelector) != nil {
		allowed.ObjectSelector = own.ObjectSelector
	}
	if equality.Semantic.DeepEqual(match, allowed) {
		*field = nil
	}
	return o
}

// matchResourcesOf returns the address of a binding's matchResources, or nil for a policy.
func matchResourcesOf(o runtime.Object) **admissionregistrationv1.MatchResources {
	switch binding := o.(type) {
	case *admissionregistrationv1.ValidatingAdmissionPolicyBinding:
		return &binding.Spec.MatchResources
	case *admissionregistrationv1.MutatingAdmissionPolicyBinding:
		return &binding.Spec.MatchResources
	}
	return nil
}
