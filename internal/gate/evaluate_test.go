package gate

import (
	"encoding/json"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// What the policies make of Jobs, test/integration/policy tests on a real API server.
func TestEvaluate_MatchConditions(t *testing.T) {
	gate := compiled(t, "distlock-gate-jobs")
	for lock, want := range map[string]bool{"": false, "ledger": true} {
		job := &batchv1.Job{TypeMeta: metav1.TypeMeta{APIVersion: "batch/v1", Kind: "Job"}}
		job.Spec.Template.Spec.Containers = []corev1.Container{{Name: "main"}}
		if lock != "" {
			job.Annotations = map[string]string{"distlock.dev/lock": lock}
		}
		raw, err := json.Marshal(job)
		fixture.Must(t, err)
		changed, err := gate.admit(t.Context(), &admissionv1.AdmissionRequest{
			Kind:      metav1.GroupVersionKind{Group: "batch", Version: "v1", Kind: "Job"},
			Resource:  metav1.GroupVersionResource{Group: "batch", Version: "v1", Resource: "jobs"},
			Operation: admissionv1.Create, Object: runtime.RawExtension{Raw: raw},
		})
		if err == nil {
			err = json.Unmarshal(changed, job)
		}
		if err != nil || ptr.Deref(job.Spec.Suspend, false) != want {
			t.Errorf("a Job with the lock %q: suspend is %v, error %v", lock, job.Spec.Suspend, err)
		}
	}
}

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

func compiled(t *testing.T, name string) *evaluator {
	t.Helper()
	policies, err := policy.Mutating("distlock-system")
	fixture.Must(t, err)
	for _, p := range policies {
		if p.Name == name {
			e, err := compile(p)
			fixture.Must(t, err)
			return e
		}
	}
	t.Fatalf("there is no %s", name)
	return nil
}
