package integration_test

import (
	"context"
	"net/http"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Admission rejects the deletion of claims. A dead program's claim must not block the lock forever.
func TestLease_ExpiresWhenClaimDeletionFails_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lock := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	rejectClaimDeletions(t, ns)
	dead := claimOn(t, ns, "dead", "nightly", new(int32(3)))
	firstLockVersion(t, lock, heldByClaim(dead))
	jobOn(t, ns, "a", "nightly")
	untilStarted(t, ns, "a")

	// The controller stops retrying the rejected deletion, which would fail forever and delay other requests.
	tried := c.responseCodes(func(req *http.Request) bool { return req.Method == http.MethodDelete })
	untilClaim(t, claimOn(t, ns, "b", "nightly", nil), v1alpha1.ReasonWaiting)
	untilClaim(t, claimOn(t, ns, "c", "nightly", nil), v1alpha1.ReasonWaiting)
	select {
	case code := <-tried:
		t.Errorf("the controller tried again to delete the claim, and got %d", code)
	default:
	}
}

func rejectClaimDeletions(t *testing.T, ns string) {
	t.Helper()
	probe := claimOn(t, ns, "probe", "there-is-none", nil)
	policy := &admissionregistrationv1.ValidatingAdmissionPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: ns},
		Spec: admissionregistrationv1.ValidatingAdmissionPolicySpec{
			MatchConstraints: &admissionregistrationv1.MatchResources{ResourceRules: []admissionregistrationv1.NamedRuleWithOperations{{
				RuleWithOperations: admissionregistrationv1.RuleWithOperations{
					Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Delete},
					Rule: admissionregistrationv1.Rule{
						APIGroups: []string{v1alpha1.GroupVersion.Group}, APIVersions: []string{"*"}, Resources: []string{"lockclaims"},
					},
				},
			}}},
			Validations: []admissionregistrationv1.Validation{{Expression: "false", Message: "nothing is deleted here"}},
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
	fixture.Must(t, admin.Create(t.Context(), policy))
	fixture.Must(t, admin.Create(t.Context(), binding))
	t.Cleanup(func() {
		_ = admin.Delete(context.WithoutCancel(t.Context()), binding)
		_ = admin.Delete(context.WithoutCancel(t.Context()), policy)
	})
	fixture.Must(t, fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		err := admin.Delete(ctx, probe.DeepCopy(), client.DryRunAll)
		return apierrors.IsInvalid(err) || apierrors.IsForbidden(err), nil
	}))
}

// A lease expires even if a finalizer keeps its claim.
func TestLease_ExpiresWhenClaimHasFinalizer(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lock := lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	claim := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "killed", Finalizers: []string{"example.com/f"}},
		Spec:       v1alpha1.LockClaimSpec{LockName: "nightly", LeaseDurationSeconds: new(int32(3))},
	}
	fixture.Must(t, admin.Create(t.Context(), claim))
	firstLockVersion(t, lock, heldByClaim(claim))
	untilClaim(t, claimOn(t, ns, "next", "nightly", nil), v1alpha1.ReasonGranted)
	fixture.Must(t, admin.Patch(t.Context(), claim, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"finalizers":null}}`))))
}
