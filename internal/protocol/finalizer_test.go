package protocol_test

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// The lease of a dead client expires although a finalizer keeps its deleted claim.
func TestDecide_FinalizerKeepsClaimOfStaleHold(t *testing.T) {
	claim := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "dead", UID: "dead", DeletionTimestamp: &metav1.Time{Time: noon}},
		Spec:       v1alpha1.LockClaimSpec{LockName: "a", LeaseDurationSeconds: new(int32(60))},
	}
	h := holdOf(protocol.ClaimRequest(v1alpha1.DistLockSpec{}, claim))
	h.LeaseDurationSeconds = claim.Spec.LeaseDurationSeconds
	s := lockWith(v1alpha1.DistLockSpec{}, h)
	facts := s.EvaluateClaimHold(h, claim, claim.Namespace)
	facts.Unchanged = time.Hour
	next, _ := protocol.Decide(s, protocol.Observed{Holds: map[string]protocol.HoldFacts{h.Owner: facts}}, noon)
	if len(next.Status.Holders) > 0 {
		t.Errorf("the lock is still held: %s", show(next.Status))
	}
}
