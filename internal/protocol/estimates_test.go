package protocol_test

import (
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// A client admits its callers by the free permits. Too many would overload the lock.
func TestFreePermits_HeldSemaphore(t *testing.T) {
	for name, c := range map[string]struct {
		holder v1alpha1.Waiter
		want   int
	}{
		"shared holder":    {holder: shared("a", 2), want: 3},
		"exclusive holder": {holder: exclusive("a"), want: 0},
	} {
		s := lockWith(semaphore(5), holdOf(protocol.Request{Waiter: c.holder}))
		if got := s.FreePermits(); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

// A Job that cannot start fails at the earliest of its limits.
func TestStartLimits_EarliestLimitFails(t *testing.T) {
	limits := protocol.StartLimits{
		Lock:           v1alpha1.DistLockSpec{MaxHoldPolicy: v1alpha1.MaxHoldFail, MaxHoldSeconds: new(int32(600))},
		ActiveDeadline: time.Hour,
	}
	if got := limits.WhyFailed(); !strings.Contains(got, "maxHoldSeconds (600)") {
		t.Errorf("got %q, want the lock's limit", got)
	}
}

// A multi-lock request without a timeout is in no hurry, and keeps no lock from other waiters at first.
func TestCollectionDelay_NoTimeout(t *testing.T) {
	claim := &v1alpha1.LockClaim{Spec: v1alpha1.LockClaimSpec{LockName: "a,b"}}
	protocol.AnnotateWait(claim, 0)
	if got := protocol.CollectionDelay(request.FromClaim(claim)); got != 5*time.Minute {
		t.Errorf("got %s, want the longest delay", got)
	}
}

// A change to a Job's hold is no renewal, and does not end the lull that a leased holder needs.
func TestLull_BoundHoldIsNoRenewal(t *testing.T) {
	leased := v1alpha1.Hold{Owner: "client", Mode: v1alpha1.Shared, LeaseDurationSeconds: new(int32(60))}
	job := v1alpha1.Hold{Owner: "job", Mode: v1alpha1.Shared}
	ages := map[string]time.Duration{leased.Owner: protocol.RenewalInterval(time.Minute) + time.Second, job.Owner: time.Millisecond}
	unchanged := func(owner string) time.Duration { return ages[owner] }
	lull := protocol.Lull{Began: noon, Took: 100 * time.Millisecond, Holds: []v1alpha1.Hold{leased, job}}
	if lull.Left(noon.Add(protocol.LongestLull(lull.Took)-time.Millisecond), unchanged) == 0 {
		t.Error("the lull has ended before the renewal that is due")
	}
}
