package protocol_test

import (
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A request whose locks looked available does not start if the decision ends it, or revokes its hold.
func TestMultiLockPlan_DecisionPreventsStart(t *testing.T) {
	r := multiLockRequest("job")
	outdated := r
	outdated.Outdated = "its CronJob has changed"
	for name, c := range map[string]struct {
		lock     protocol.State
		observed protocol.Observed
	}{
		"it is outdated": {
			lock:     lockWith(v1alpha1.DistLockSpec{}),
			observed: protocol.Observed{Requests: []protocol.Request{outdated}},
		},
		"its hold is revoked": {
			lock:     lockWith(v1alpha1.DistLockSpec{}, holdOf(r)),
			observed: protocol.Observed{Holds: map[string]protocol.HoldFacts{r.Owner: {MustStop: true}}},
		},
	} {
		c.observed.MultiLocks = []protocol.MultiLockFacts{multiLockFacts(r, c.lock, c.lock)}
		_, e := protocol.Decide(c.lock, c.observed, noon)
		if slices.ContainsFunc(e.MultiLocks, func(plan protocol.MultiLockPlan) bool { return plan.Start }) {
			t.Errorf("%s: the request starts", name)
		}
	}
}

// A request keeps the permit that it has collected during another holder's cooldown. Younger waiters would take it.
func TestMultiLockPlan_KeepsPermitDuringCooldown(t *testing.T) {
	r := multiLockRequest("job")
	r.Mode = v1alpha1.Shared
	pool := lockWith(semaphore(2), holdOf(r))
	pool.Status.ClosedSeconds = 30
	facts := multiLockFacts(r, pool, lockWith(v1alpha1.DistLockSpec{}))
	facts.Collects = true
	_, e := protocol.Decide(pool, protocol.Observed{MultiLocks: []protocol.MultiLockFacts{facts}}, noon)
	if plan := e.MultiLocks[0]; plan.Withdraw != 0 {
		t.Errorf("got the plan %+v", plan)
	}
}

// A request keeps the lock that it has collected while a lock that it names earlier is free. Younger waiters would take it.
func TestMultiLockPlan_KeepsHoldBehindFreeLock(t *testing.T) {
	r := multiLockRequest("job")
	held := lockWith(v1alpha1.DistLockSpec{}, holdOf(r))
	facts := multiLockFacts(r, protocol.State{UnstoredWaiter: true}, held)
	facts.Collects = true
	_, e := protocol.Decide(held, protocol.Observed{MultiLocks: []protocol.MultiLockFacts{facts}}, noon)
	if plan := e.MultiLocks[0]; plan.Withdraw != 0 {
		t.Errorf("got the plan %+v", plan)
	}
}
