package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func TestPolicyReference_ListsEachPolicy(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(env.Root(t), "docs", "reference", "policies.md"))
	fixture.Must(t, err)
	listed := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\|.*\\| (\\w+) \\|$").FindAllStringSubmatch(string(page), -1) {
		listed["distlock-"+row[1]] = row[2]
	}
	shipped, err := policy.All(v1alpha1.ControllerNamespace)
	fixture.Must(t, err)
	for _, o := range shipped {
		var name string
		var onFailure *admissionregistrationv1.FailurePolicyType
		switch p := o.(type) {
		case *admissionregistrationv1.MutatingAdmissionPolicy:
			name, onFailure = p.Name, p.Spec.FailurePolicy
		case *admissionregistrationv1.ValidatingAdmissionPolicy:
			name, onFailure = p.Name, p.Spec.FailurePolicy
		default:
			continue
		}
		if listed[name] != string(*onFailure) {
			t.Errorf("%s: the page has the failure policy %q, want %s", name, listed[name], *onFailure)
		}
		delete(listed, name)
	}
	if count := fmt.Sprint(len(shipped)/2, " cluster-wide [admission policies]"); !strings.Contains(read(t, path(t, "README.md")), count) {
		t.Errorf("the README does not say %q", count)
	}
	if len(listed) > 0 {
		t.Errorf("the page lists unknown policies: %v", listed)
	}
}
