package policy

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// claimWithReason stores a claim for payments/ledger with the reason of its condition. requester is empty unless the claim is a member's.
func claimWithReason(t *testing.T, requester, reason string) *v1alpha1.LockClaim {
	t.Helper()
	claim := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: newNamespace(t), Name: "invoices-1"},
		Spec:       v1alpha1.LockClaimSpec{LockName: "payments/ledger"},
	}
	if requester != "" {
		claim.Annotations = map[string]string{v1alpha1.ForAnnotation: requester}
	}
	fixture.Must(t, author.Create(t.Context(), claim))
	status := metav1.ConditionFalse
	if reason == v1alpha1.ReasonGranted {
		status = metav1.ConditionTrue
	}
	lockclaim.SetCondition(claim, status, reason, "")
	fixture.Must(t, admin.Status().Update(t.Context(), claim))
	return claim
}

// An administrator can delete a member's claim only while it is waiting, or after its hold was revoked.
func TestGuardMembers_Deletion(t *testing.T) {
	const job = "Job/payments/invoices"
	for name, c := range map[string]struct{ requester, reason, want string }{
		"granted":        {requester: job, reason: v1alpha1.ReasonGranted, want: "kubectl distlock revoke -n payments ledger invoices-1"},
		"waiting":        {requester: job, reason: v1alpha1.ReasonWaiting},
		"revoked":        {requester: job, reason: v1alpha1.ReasonRevoked},
		"not a member's": {reason: v1alpha1.ReasonGranted},
	} {
		t.Run(name, func(t *testing.T) {
			claim := claimWithReason(t, c.requester, c.reason)
			expect(t, author.Delete(t.Context(), claim, client.DryRunAll), c.want)
			expect(t, author.Delete(t.Context(), claim, client.DryRunAll, client.Preconditions{UID: &claim.UID}), c.want)
			expect(t, author.DeleteAllOf(t.Context(), claim, client.InNamespace(claim.Namespace)), c.want)
		})
	}
}

// A granted claim can still be deleted by its member with any account, by the controller, and with its namespace.
func TestGuardMembers_Release(t *testing.T) {
	claim := claimWithReason(t, "Job/payments/invoices", v1alpha1.ReasonGranted)
	unchanged := client.Preconditions{UID: &claim.UID, ResourceVersion: &claim.ResourceVersion}
	expect(t, author.Delete(t.Context(), claim, client.DryRunAll, unchanged), "")
	expect(t, controller.Delete(t.Context(), claim, client.DryRunAll), "")
	fixture.Must(t, admin.Delete(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: claim.Namespace}}))
	fixture.AwaitGone(t, admin, claim)
}
