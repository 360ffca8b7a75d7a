package integration_test

import (
	"context"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// If another policy rejects the start of a Job, an event on the Job reports it.
func TestJobStart_RejectedByAnotherPolicy(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	rejectJobUpdates(t, ns, "jobs")
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	j := jobOn(t, ns, "a", "nightly")
	untilLock(t, ns, "nightly", "held", heldBy(j))
	fixture.AwaitEvent(t, admin, ns, "JobUpdateRefused", "")
	if n, ok := c.metricValue(t, "distlock_refused_job_updates_total", nil); !ok || n < 1 {
		t.Errorf("%v rejections are counted", n)
	}
	fixture.Must(t, admin.Delete(t.Context(), &admissionregistrationv1.ValidatingAdmissionPolicyBinding{ObjectMeta: metav1.ObjectMeta{Name: ns}}))
	untilStarted(t, ns, "a")
}

// rejectJobUpdates creates a third-party policy that rejects updates of jobs or jobs/status with the reason Invalid.
func rejectJobUpdates(t *testing.T, ns, resource string) {
	t.Helper()
	rejectUpdates(t, jobOn(t, ns, "probe", ""), batchv1.GroupName, resource)
}

// rejectUpdates installs a policy that rejects the updates of a resource in the probe's namespace, until
// the returned function is called.
func rejectUpdates(t *testing.T, probe client.Object, group, resource string) (allow func()) {
	t.Helper()
	ns := probe.GetNamespace()
	policy := &admissionregistrationv1.ValidatingAdmissionPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: ns},
		Spec: admissionregistrationv1.ValidatingAdmissionPolicySpec{
			MatchConstraints: &admissionregistrationv1.MatchResources{ResourceRules: []admissionregistrationv1.NamedRuleWithOperations{{
				RuleWithOperations: admissionregistrationv1.RuleWithOperations{
					Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Update},
					Rule:       admissionregistrationv1.Rule{APIGroups: []string{group}, APIVersions: []string{"v1"}, Resources: []string{resource}},
				},
			}}},
			Validations: []admissionregistrationv1.Validation{{Expression: "false", Message: "every Job needs the label team"}},
		},
	}
	binding := &admissionregistrationv1.ValidatingAdmissionPolicyBinding{
		ObjectMeta: metav1.ObjectMeta{Name: ns},
		Spec: admissionregistrationv1.ValidatingAdmissionPolicyBindingSpec{
			PolicyName: ns, ValidationActions: []admissionregistrationv1.ValidationAction{admissionregistrationv1.Deny},
			MatchResources: &admissionregistrationv1.MatchResources{
				NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: ns}},
			},
		},
	}
	for _, o := range []client.Object{policy, binding} {
		fixture.Must(t, admin.Create(t.Context(), o))
		t.Cleanup(func() { _ = admin.Delete(context.WithoutCancel(t.Context()), o) })
	}
	fixture.Must(t, fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		var err error
		if _, status := strings.CutSuffix(resource, "/status"); status {
			err = admin.Status().Patch(ctx, probe, client.RawPatch(types.MergePatchType, []byte(`{"status":{"ready":0}}`)), client.DryRunAll)
		} else {
			err = admin.Patch(ctx, probe, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"labels":{"x":"y"}}}`)), client.DryRunAll)
		}
		return apierrors.IsInvalid(err), client.IgnoreNotFound(ignoreInvalid(err))
	}))
	return func() { fixture.Must(t, admin.Delete(t.Context(), binding)) }
}

func ignoreInvalid(err error) error {
	if apierrors.IsInvalid(err) {
		return nil
	}
	return err
}

// The API server rejects lock and waiter names that the controller could not look up.
func TestValidation_InvalidReferenceNames(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	for _, name := range []string{"a/b/c", "/b", "..", "Nightly", "a b"} {
		err := admin.Create(t.Context(), &v1alpha1.LockClaim{
			ObjectMeta: metav1.ObjectMeta{Namespace: ns, GenerateName: "c-"}, Spec: v1alpha1.LockClaimSpec{LockName: name},
		})
		if err == nil || !strings.Contains(err.Error(), "spec.lockName") {
			t.Errorf("a claim on %q: %v, want a rejection that names spec.lockName", name, err)
		}
	}
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	h := &holder{ns: ns, lock: "nightly"}
	err := h.write(t.Context(), func(s protocol.State) (protocol.State, error) {
		s.Status.Queue = []v1alpha1.Waiter{{
			Owner: "x", Mode: v1alpha1.Exclusive, Permits: 1,
			Ref: &v1alpha1.ObjectRef{APIVersion: "batch/v1", Kind: "Job", Name: "", UID: "u"},
		}}
		return s, nil
	})
	if err == nil || !strings.Contains(err.Error(), "ref.name") {
		t.Errorf("a waiter without a name: %v, want a rejection that names ref.name", err)
	}
}
