package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// AwaitPolicies returns when every change of an admission policy that was stored before the
// call is in effect. This takes up to two seconds.
//
// The API server applies policies asynchronously, in order within each kind. AwaitPolicies therefore creates a probe
// policy of each supported kind, and waits until they are in effect.
func (c *Cluster) AwaitPolicies(ctx context.Context) error {
	older, err := c.NeedsWebhook()
	if err != nil {
		return err
	}
	if older && c.options.TypeChecks {
		if err := c.awaitTypeChecks(ctx); err != nil {
			return fmt.Errorf("waiting for policies to be type-checked: %w", err)
		}
	}
	probe := newPolicyProbe(older)
	err = c.createProbe(ctx, probe)
	if err == nil {
		err = fixture.PollWithin(ctx, startTimeout, func(ctx context.Context) (bool, error) {
			return c.isProbeEnforced(ctx, probe.name)
		})
	}
	if err := errors.Join(err, c.deleteProbe(context.WithoutCancel(ctx), probe.name)); err != nil {
		return fmt.Errorf("waiting for policies to be in effect: %w", err)
	}
	return nil
}

// awaitTypeChecks returns when kube-controller-manager has written the status of every policy.
// Each write makes the API server recompile the policy, and older API servers can crash if they
// evaluate a policy at the same time (kubernetes/kubernetes#135757).
func (c *Cluster) awaitTypeChecks(ctx context.Context) error {
	return fixture.PollWithin(ctx, startTimeout, func(ctx context.Context) (bool, error) {
		policies, err := c.client.AdmissionregistrationV1().ValidatingAdmissionPolicies().List(ctx, metav1.ListOptions{})
		return err == nil && !slices.ContainsFunc(policies.Items, func(p admissionregistrationv1.ValidatingAdmissionPolicy) bool {
			return p.Status.ObservedGeneration != p.Generation
		}), err
	})
}

const probeMessage = "the policy probe is in effect"

// policyProbe is a mutating policy that labels one ConfigMap, and a validating policy that rejects that label.
type policyProbe struct {
	name       string
	mutating   *admissionregistrationv1.MutatingAdmissionPolicy // nil if Kubernetes has no such policies
	validating *admissionregistrationv1.ValidatingAdmissionPolicy
}

func newPolicyProbe(older bool) policyProbe {
	meta := metav1.ObjectMeta{Name: "policy-probe-" + rand.String(8)}
	match := &admissionregistrationv1.MatchResources{ResourceRules: []admissionregistrationv1.NamedRuleWithOperations{{
		ResourceNames: []string{meta.Name},
		RuleWithOperations: admissionregistrationv1.RuleWithOperations{
			Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Create},
			Rule:       admissionregistrationv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"configmaps"}},
		},
	}}}
	probe := policyProbe{
		name: meta.Name,
		mutating: &admissionregistrationv1.MutatingAdmissionPolicy{ObjectMeta: meta, Spec: admissionregistrationv1.MutatingAdmissionPolicySpec{
			MatchConstraints:   match,
			ReinvocationPolicy: admissionregistrationv1.NeverReinvocationPolicy,
			Mutations: []admissionregistrationv1.Mutation{{
				PatchType:          admissionregistrationv1.PatchTypeApplyConfiguration,
				ApplyConfiguration: &admissionregistrationv1.ApplyConfiguration{Expression: `Object{metadata: Object.metadata{labels: {"probed": "true"}}}`},
			}},
		}},
		validating: &admissionregistrationv1.ValidatingAdmissionPolicy{ObjectMeta: meta, Spec: admissionregistrationv1.ValidatingAdmissionPolicySpec{
			MatchConstraints: match,
			Validations: []admissionregistrationv1.Validation{{
				Expression: `!("labels" in object.metadata)`, Message: probeMessage,
				Reason: ptr.To(metav1.StatusReasonForbidden),
			}},
		}},
	}
	if older {
		probe.mutating = nil
		probe.validating.Spec.Validations[0].Expression = "false"
	}
	return probe
}

// createProbe creates each policy, followed by its binding.
func (c *Cluster) createProbe(ctx context.Context, p policyProbe) error {
	api := c.client.AdmissionregistrationV1()
	meta := metav1.ObjectMeta{Name: p.name}
	var mutating, mutatingBinding error
	if p.mutating != nil {
		_, mutating = api.MutatingAdmissionPolicies().Create(ctx, p.mutating, metav1.CreateOptions{})
		_, mutatingBinding = api.MutatingAdmissionPolicyBindings().Create(ctx, &admissionregistrationv1.MutatingAdmissionPolicyBinding{
			ObjectMeta: meta, Spec: admissionregistrationv1.MutatingAdmissionPolicyBindingSpec{PolicyName: p.name},
		}, metav1.CreateOptions{})
	}
	_, validating := api.ValidatingAdmissionPolicies().Create(ctx, p.validating, metav1.CreateOptions{})
	_, validatingBinding := api.ValidatingAdmissionPolicyBindings().Create(ctx, &admissionregistrationv1.ValidatingAdmissionPolicyBinding{
		ObjectMeta: meta, Spec: admissionregistrationv1.ValidatingAdmissionPolicyBindingSpec{
			PolicyName: p.name, ValidationActions: []admissionregistrationv1.ValidationAction{admissionregistrationv1.Deny},
		},
	}, metav1.CreateOptions{})
	return errors.Join(mutating, mutatingBinding, validating, validatingBinding)
}

// isProbeEnforced creates the ConfigMap as a dry run, and reports whether the probe rejected it.
func (c *Cluster) isProbeEnforced(ctx context.Context, name string) (bool, error) {
	_, err := c.client.CoreV1().ConfigMaps(metav1.NamespaceDefault).Create(ctx,
		&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	if apierrors.IsForbidden(err) { // by the probe, or because a policy is not loaded yet
		return strings.Contains(err.Error(), probeMessage), nil
	}
	return false, err
}

// deleteProbe removes the policies and bindings.
func (c *Cluster) deleteProbe(ctx context.Context, name string) error {
	api := c.client.AdmissionregistrationV1()
	var errs []error
	for _, err := range []error{
		api.MutatingAdmissionPolicyBindings().Delete(ctx, name, metav1.DeleteOptions{}),
		api.MutatingAdmissionPolicies().Delete(ctx, name, metav1.DeleteOptions{}),
		api.ValidatingAdmissionPolicyBindings().Delete(ctx, name, metav1.DeleteOptions{}),
		api.ValidatingAdmissionPolicies().Delete(ctx, name, metav1.DeleteOptions{}),
	} {
		if !apierrors.IsNotFound(err) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
