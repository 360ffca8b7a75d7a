package gate

import (
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A policy that the webhook cannot evaluate is rejected.
func TestEvaluate_UnsupportedPolicy(t *testing.T) {
	policies, err := policy.Mutating("distlock-system")
	fixture.Must(t, err)
	p := policies[0].DeepCopy()
	p.Spec.Mutations[0] = admissionregistrationv1.Mutation{PatchType: admissionregistrationv1.PatchTypeApplyConfiguration}
	if _, err := compile(p); err == nil || !strings.Contains(err.Error(), "only JSONPatch") {
		t.Errorf("an ApplyConfiguration: error %v", err)
	}
	p = policies[0].DeepCopy()
	p.Spec.Mutations[0].JSONPatch.Expression = "nobody.knows"
	if _, err := compile(p); err == nil || !strings.Contains(err.Error(), p.Name) {
		t.Errorf("an unknown name: error %v", err)
	}
}

// mutatingPolicy returns the policy of the file NAME.yaml.
func mutatingPolicy(t *testing.T, name string) *admissionregistrationv1.MutatingAdmissionPolicy {
	t.Helper()
	policies, err := policy.Mutating("distlock-system")
	fixture.Must(t, err)
	for _, p := range policies {
		if p.Name == "distlock-"+name {
			return p
		}
	}
	t.Fatalf("there is no %s", name)
	return nil
}
