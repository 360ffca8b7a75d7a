package protocol

import (
	"errors"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// "*" stops an Exclusive hold that a client has handed over, but a pod without a hold still blocks the lock.
func TestAnyNamespace_ExclusiveGuest(t *testing.T) {
	s := State{Spec: v1alpha1.DistLockSpec{Capacity: new(int32(2)), AllowedNamespaces: []string{v1alpha1.AnyNamespace}}}
	claim := &v1alpha1.LockClaim{Spec: v1alpha1.LockClaimSpec{LockName: "locks/backups", Mode: new(v1alpha1.Exclusive)}}
	claim.Namespace = "guest"
	if facts := s.EvaluateClaimHold(v1alpha1.Hold{Mode: v1alpha1.Exclusive, FencingToken: 1}, claim, "locks"); facts.MustStop != v1alpha1.RevokedAsIneligible {
		t.Errorf("the hold can start: %+v", facts)
	}
	r := ClaimRequest(s.Spec, claim)
	for running, want := range map[bool]error{false: ErrSharedOnly, true: nil} {
		r.Running = running
		if err := s.CheckEligible(r, "locks"); !errors.Is(err, want) {
			t.Errorf("running %t: got %v, want %v", running, err, want)
		}
	}
}
