package policies

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/config/policy"
)

// policyPrefix is how the names of all policies and bindings in config/policy begin, and no
// others.
const policyPrefix = "distlock-"

// policyKinds returns the kinds of objects in config/policy that exist in every version of
// Kubernetes that DistLock runs on. The webhook's configuration is one of them, too: the
// webhook is the gate where there are no gateKinds.
func policyKinds() []client.Object {
	return []client.Object{
		&admissionregistrationv1.ValidatingAdmissionPolicy{},
		&admissionregistrationv1.ValidatingAdmissionPolicyBinding{},
		&admissionregistrationv1.MutatingWebhookConfiguration{},
	}
}

// gateKinds returns the kinds of the gate's policies, which exist in Kubernetes since 1.36.
func gateKinds() []client.Object {
	return []client.Object{
		&admissionregistrationv1.MutatingAdmissionPolicy{},
		&admissionregistrationv1.MutatingAdmissionPolicyBinding{},
	}
}

// StripOther removes from an object, before it is cached, what the controller doesn't read.
// It is for all kinds that have no such function of their own. Of other people's policies,
// it keeps little more than the names. The cache can't select DistLock's policies by a
// label: one that has lost its label is still in effect.
func StripOther(obj any) (any, error) {
	switch obj.(type) {
	case *admissionregistrationv1.ValidatingAdmissionPolicy, *admissionregistrationv1.ValidatingAdmissionPolicyBinding,
		*admissionregistrationv1.MutatingAdmissionPolicy, *admissionregistrationv1.MutatingAdmissionPolicyBinding,
		*admissionregistrationv1.MutatingWebhookConfiguration:
		return stripPolicy(obj)
	}
	return cache.TransformStripManagedFields()(obj)
}

func stripPolicy(obj any) (any, error) {
	o, ok := obj.(client.Object)
	if !ok {
		return obj, nil
	}
	o.SetManagedFields(nil)
	if strings.HasPrefix(o.GetName(), policyPrefix) {
		return o, nil
	}
	bare := reflect.New(reflect.TypeOf(o).Elem()).Interface().(client.Object)
	bare.SetName(o.GetName())
	bare.SetUID(o.GetUID())
	bare.SetResourceVersion(o.GetResourceVersion())
	return bare, nil
}

// shippedPolicies returns the policies and bindings that are built into this version: those
// of the gate, and the others. The controller runs in the given namespace.
func shippedPolicies(namespace string) (gate, others []client.Object, err error) {
	all, err := policy.All(namespace)
	if err != nil {
		return nil, nil, err
	}
	for _, o := range all {
		switch o := o.(type) {
		case *admissionregistrationv1.MutatingAdmissionPolicy, *admissionregistrationv1.MutatingAdmissionPolicyBinding:
			gate = append(gate, o.(client.Object))
		default:
			others = append(others, o.(client.Object))
		}
	}
	return gate, others, nil
}

// findFaults compares the policies on the cluster with those that are built into this
// version. faults has one line for each that is missing, differs or doesn't compile. The
// fingerprint changes whenever one of them changes.
func findFaults(ctx context.Context, cluster client.Reader, shipped []client.Object) (faults []string, fingerprint string, err error) {
	var fingerprints strings.Builder
	for _, want := range shipped {
		have := reflect.New(reflect.TypeOf(want).Elem()).Interface().(client.Object)
		name := want.GetObjectKind().GroupVersionKind().Kind + " " + want.GetName()
		err := cluster.Get(ctx, client.ObjectKeyFromObject(want), have)
		switch {
		case apierrors.IsNotFound(err):
			faults = append(faults, name+" is missing")
			continue
		case err != nil:
			return nil, "", fmt.Errorf("reading %s: %w", name, err)
		}
		fmt.Fprintf(&fingerprints, "%s/%d ", have.GetUID(), have.GetGeneration())
		differ, err := differences(want, have)
		if err != nil {
			return nil, "", fmt.Errorf("comparing %s: %w", name, err)
		}
		if len(differ) > 0 {
			faults = append(faults, name+" does not match this version: "+strings.Join(differ, ", "))
			continue
		}
		for _, w := range typeWarnings(have) {
			faults = append(faults, fmt.Sprintf("%s does not compile: %s: %s", name, w.FieldRef, strings.TrimSpace(w.Warning)))
		}
	}
	return faults, fingerprints.String(), nil
}

// typeWarnings returns the errors that kube-controller-manager found in a validating
// policy. A mutating policy has no status, but the API server stores none that doesn't
// compile.
func typeWarnings(o client.Object) []admissionregistrationv1.ExpressionWarning {
	p, ok := o.(*admissionregistrationv1.ValidatingAdmissionPolicy)
	if !ok || p.Status.TypeChecking == nil || p.Status.ObservedGeneration != p.Generation {
		return nil
	}
	return p.Status.TypeChecking.ExpressionWarnings
}

// differences returns the fields of spec in which two policies, or two bindings, differ.
// Labels and annotations don't count: they belong to whoever installs DistLock.
func differences(want, have client.Object) ([]string, error) {
	a, err := specOf(want)
	if err != nil {
		return nil, err
	}
	b, err := specOf(have)
	if err != nil {
		return nil, err
	}
	var differ []string
	for _, field := range slices.Sorted(maps.Keys(a)) {
		if !sameField(field, singleSpaced(a[field]), singleSpaced(b[field])) {
			differ = append(differ, "spec."+field)
		}
		delete(b, field)
	}
	for _, field := range slices.Sorted(maps.Keys(b)) {
		differ = append(differ, "spec."+field)
	}
	return differ, nil
}

// sameField reports whether a field of spec is as it must be. Somebody may have added
// validationActions of their own. They do no harm, and stay when DistLock's policies are
// applied again.
func sameField(field string, want, have any) bool {
	actions, isList := want.([]any)
	others, _ := have.([]any)
	if field == "validationActions" && isList {
		return !slices.ContainsFunc(actions, func(a any) bool { return !slices.Contains(others, a) })
	}
	return reflect.DeepEqual(want, have)
}

// singleSpaced replaces all white space in texts by single spaces. kustomize adds empty
// lines to folded YAML, which make no difference to CEL.
func singleSpaced(v any) any {
	switch v := v.(type) {
	case string:
		return strings.Join(strings.Fields(v), " ")
	case []any:
		list := make([]any, 0, len(v))
		for _, e := range v {
			list = append(list, singleSpaced(e))
		}
		return list
	case map[string]any:
		m := make(map[string]any, len(v))
		for k, e := range v {
			m[k] = singleSpaced(e)
		}
		return m
	}
	return v
}

// specOf returns the spec with the defaults that the API server adds.
func specOf(o client.Object) (map[string]any, error) {
	all, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	if err != nil {
		return nil, err
	}
	spec, _ := all["spec"].(map[string]any)
	match, ok := spec["matchConstraints"].(map[string]any)
	if !ok {
		return spec, nil
	}
	setDefault(match, "matchPolicy", string(admissionregistrationv1.Equivalent))
	setDefault(match, "namespaceSelector", map[string]any{})
	setDefault(match, "objectSelector", map[string]any{})
	rules, _ := match["resourceRules"].([]any)
	for _, rule := range rules {
		if rule, ok := rule.(map[string]any); ok {
			setDefault(rule, "scope", string(admissionregistrationv1.AllScopes))
		}
	}
	return spec, nil
}

func setDefault(m map[string]any, key string, value any) {
	if _, ok := m[key]; !ok {
		m[key] = value
	}
}
