package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// checkPolicies finds missing or modified policies and webhooks, which a successful dry run would not reveal.
func (d *doctor) checkPolicies(ctx context.Context, c *Check) {
	var policies admissionregistrationv1.ValidatingAdmissionPolicyList
	var bindings admissionregistrationv1.ValidatingAdmissionPolicyBindingList
	if !c.read("the admission policies", cmp.Or(d.List(ctx, &policies), d.List(ctx, &bindings))) {
		return
	}
	namespace := controllerNamespace(policies.Items)
	shipped, err := policy.All(namespace)
	if !c.read("the plugin's policies", err) {
		return
	}
	forPolicies, forBindings, err := d.compareGate(ctx, shipped, namespace)
	c.read("the gate", err)
	c.read("the admission policies", cmp.Or(
		compare(&forPolicies, shipped, d.selector, diagnosis.Pointers(policies.Items)), compare(&forBindings, shipped, d.selector, diagnosis.Pointers(bindings.Items))))
	if missing := slices.Compact(slices.Sorted(slices.Values(append(forPolicies.missing, forBindings.missing...)))); len(missing) > 0 {
		c.problemf("PoliciesMissing", remedy.Reinstall.Text(), "Admission policies are missing or unbound: %s", diagnosis.Summarize(missing))
	}
	if len(forBindings.modified) > 0 {
		c.problemf("BindingModified", remedy.Reinstall.Text(), "Admission policies may not be enforced, because their bindings were modified: %s", diagnosis.Summarize(forBindings.modified))
	}
	if len(forPolicies.modified) > 0 { // unlike bindings, policies differ between versions
		c.warnf("PolicyModified", remedy.ReinstallIfSame.Text(),
			"Admission policies were modified, or belong to another version than this plugin: %s", diagnosis.Summarize(forPolicies.modified))
	}
}

// compareGate compares the variant of the gate that is in use. One intact variant is enough, because
// both are installed during a migration.
func (d *doctor) compareGate(ctx context.Context, shipped []runtime.Object, namespace string) (forPolicies, forBindings comparison, err error) {
	forWebhooks, configured, err := d.compareWebhooks(ctx, namespace)
	gatedByWebhook := configured && forWebhooks.intact()
	if err != nil || gatedByWebhook {
		return forPolicies, forBindings, err
	}
	var policies admissionregistrationv1.MutatingAdmissionPolicyList
	var bindings admissionregistrationv1.MutatingAdmissionPolicyBindingList
	switch err := cmp.Or(d.List(ctx, &policies), d.List(ctx, &bindings)); {
	case meta.IsNoMatchError(err): // before Kubernetes 1.36
		return forWebhooks, forBindings, nil
	case err != nil:
		return forWebhooks, forBindings, err
	}
	err = cmp.Or(compare(&forPolicies, shipped, d.selector, diagnosis.Pointers(policies.Items)), compare(&forBindings, shipped, d.selector, diagnosis.Pointers(bindings.Items)))
	if configured && (!forPolicies.intact() || !forBindings.intact()) {
		return forWebhooks, comparison{}, err
	}
	return forPolicies, forBindings, err
}

func (d *doctor) compareWebhooks(ctx context.Context, namespace string) (result comparison, configured bool, err error) {
	var have admissionregistrationv1.MutatingWebhookConfiguration
	if err := d.Get(ctx, client.ObjectKey{Name: policy.WebhookName}, &have); err != nil {
		return result, false, client.IgnoreNotFound(err)
	}
	want, err := policy.Webhooks(namespace)
	if err == nil {
		result.missing, result.modified, err = policy.CompareWebhooks(want, &have)
	}
	return result, true, err
}

// controllerNamespace returns the namespace that the installed policies expect the controller in.
func controllerNamespace(installed []admissionregistrationv1.ValidatingAdmissionPolicy) string {
	for i := range installed {
		if account, found := strings.CutPrefix(policy.Controller(&installed[i]), "system:serviceaccount:"); found {
			namespace, _, _ := strings.Cut(account, ":")
			return namespace
		}
	}
	return v1alpha1.ControllerNamespace
}

type comparison struct{ missing, modified []string }

func (c comparison) intact() bool { return len(c.missing)+len(c.modified) == 0 }

// compare records which shipped objects of type T are missing from the installed ones, or differ.
func compare[T client.Object](into *comparison, shipped []runtime.Object, scope *metav1.LabelSelector, installed []T) error {
	for _, o := range shipped {
		want, isT := o.(T)
		if !isT {
			continue
		}
		i := slices.IndexFunc(installed, func(have T) bool { return have.GetName() == want.GetName() })
		if i < 0 {
			into.missing = append(into.missing, want.GetName())
			continue
		}
		fields, err := policy.Differences(want, installed[i], scope)
		if err != nil {
			return err
		}
		if len(fields) > 0 {
			into.modified = append(into.modified, fmt.Sprintf("%s (%s)", want.GetName(), strings.Join(fields, ", ")))
		}
	}
	return nil
}
