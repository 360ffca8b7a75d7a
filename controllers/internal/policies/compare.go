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
// policy. A mutating policy has no status, but the API server stores none that doesn't
// compile.
func typeWarnings(o client.Object) []admissionregistrationv1.ExpressionWarning {
	p, ok := o.(*admissionregistrationv1.ValidatingAdmissionPolicy)
	if !ok || p.Status.TypeChecking == nil || p.Status.ObservedGeneration != p.Generation {
		return nil
	}
	return p.Status.TypeChecking.ExpressionWarnings
}
