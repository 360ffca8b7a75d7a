package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// checkPolicies finds missing or modified validating policies, which a successful dry run would not reveal.
func (d *doctor) checkPolicies(ctx context.Context, c *Check) {
	var policies admissionregistrationv1.ValidatingAdmissionPolicyList
	var bindings admissionregistrationv1.ValidatingAdmissionPolicyBindingList
	if !c.read("the admission policies", cmp.Or(d.List(ctx, &policies), d.List(ctx, &bindings))) {
		return
	}
	shipped, err := policy.All(controllerNamespace(policies.Items))
	if !c.read("the plugin's policies", err) {
		return
	}
	var forPolicies, forBindings comparison
	for _, o := range shipped {
		switch want := o.(type) {
		case *admissionregistrationv1.ValidatingAdmissionPolicy:
			err = cmp.Or(err, compare(&forPolicies, want, diagnosis.Pointers(policies.Items)))
		case *admissionregistrationv1.ValidatingAdmissionPolicyBinding:
			err = cmp.Or(err, compare(&forBindings, want, diagnosis.Pointers(bindings.Items)))
		}
	}
	c.read("the admission policies", err)
	if missing := slices.Compact(slices.Sorted(slices.Values(append(forPolicies.missing, forBindings.missing...)))); len(missing) > 0 {
		c.problemf("PoliciesMissing", reinstall, "Admission policies are missing or unbound: %s", diagnosis.Summarize(missing))
	}
	if len(forBindings.modified) > 0 {
		c.problemf("BindingModified", reinstall, "Admission policies may not be enforced, because their bindings were modified: %s", diagnosis.Summarize(forBindings.modified))
	}
	if len(forPolicies.modified) > 0 { // unlike bindings, policies differ between versions
		c.warnf("PolicyModified", "If this plugin has the installed version, apply the manifests or the Helm chart again.",
			"Admission policies were modified, or belong to another version than this plugin: %s", diagnosis.Summarize(forPolicies.modified))
	}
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

// compare records whether a shipped object is missing from the installed ones, or differs.
func compare[T client.Object](into *comparison, want T, installed []T) error {
	i := slices.IndexFunc(installed, func(have T) bool { return have.GetName() == want.GetName() })
	if i < 0 {
		into.missing = append(into.missing, want.GetName())
		return nil
	}
	fields, err := policy.Differences(want, installed[i])
	if len(fields) > 0 {
		into.modified = append(into.modified, fmt.Sprintf("%s (%s)", want.GetName(), strings.Join(fields, ", ")))
	}
	return err
}
