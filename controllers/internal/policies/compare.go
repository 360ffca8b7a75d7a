package policies

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/config/policy"
)

// policyPrefix is the name prefix of all policies and bindings in config/policy.
const policyPrefix = "distlock-"

// policyKinds returns the kinds in config/policy that every supported Kubernetes version has. This includes the
// webhook configuration, which replaces gateKinds on older versions.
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

// StripOther is the cache transform for kinds without their own. It reduces third-party policies to their names. The
// cache can't select DistLock's policies by label, because one that has lost its label is still in effect.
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

// shippedPolicies returns the embedded gate policies and the other embedded policies, for a controller in the given
// namespace.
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

// findFaults compares the installed policies with the embedded ones. faults has a line for each that is missing,
// modified or invalid. The fingerprint changes with any of them.
func findFaults(ctx context.Context, cluster client.Reader, shipped []client.Object) (faults []string, fingerprint string, err error) {
	var fingerprints strings.Builder
	scope := &admissionregistrationv1.ValidatingAdmissionPolicyBinding{}
	if err := cluster.Get(ctx, client.ObjectKey{Name: policy.ScopeBinding}, scope); client.IgnoreNotFound(err) != nil {
		return nil, "", fmt.Errorf("reading the namespace scope: %w", err)
	}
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
		differ, err := policy.Differences(want, have, policy.ScopeOf(scope))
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
// policy. Mutating policies
// have no status, because the API server rejects those that do not compile.
func typeWarnings(o client.Object) []admissionregistrationv1.ExpressionWarning {
	p, ok := o.(*admissionregistrationv1.ValidatingAdmissionPolicy)
	if !ok || p.Status.TypeChecking == nil || p.Status.ObservedGeneration != p.Generation {
		return nil
	}
	return p.Status.TypeChecking.ExpressionWarnings
}
