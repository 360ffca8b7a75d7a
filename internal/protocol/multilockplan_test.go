package protocol_test

import (
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// multiLockRequest returns the Exclusive request of a Job for several locks.
func multiLockRequest(name string) protocol.Request {
	w := bound(exclusive(name))
	w.Ref = protocol.MarkRef(protocol.JobRef(name, types.UID(name)), true, "")
	return protocol.Request{Waiter: w, MultiLock: true}
}

func multiLockFacts(r protocol.Request, locks ...protocol.State) protocol.MultiLockFacts {
	return protocol.MultiLockFacts{Locks: locks, Request: func(v1alpha1.DistLockSpec) protocol.Request { return r }}
}

// holdOf returns the hold of a request, with the token 7.
func holdOf(r protocol.Request) v1alpha1.Hold {
	return v1alpha1.Hold{Owner: r.Owner, Mode: r.Mode, Permits: r.Permits, Ref: r.Ref, FencingToken: 7}
}

// lockWith returns a lock whose last token is that of holdOf.
func lockWith(spec v1alpha1.DistLockSpec, holds ...v1alpha1.Hold) protocol.State {
	return protocol.State{Version: 100, Spec: spec, Status: v1alpha1.DistLockStatus{FencingToken: 7, Holders: holds}}
}

// A request holds one of its two locks, and cannot get the other yet. It must neither start nor lose a hold.
func TestMultiLockPlan_KeepsPartialHold(t *testing.T) {
	r := multiLockRequest("job")
	revoked := holdOf(r)
	revoked.RevokeTime = &metav1.MicroTime{}
	for name, c := range map[string]struct {
		other    protocol.State
		collects bool
	}{
		// It would have to queue for the first lock again.
		"the other lock is free, but an earlier request goes first": {other: protocol.State{UnstoredWaiter: true}, collects: true},
		// A rollback would erase the revocation, and the request would run after all.
		"its hold on the other lock is revoked": {other: lockWith(v1alpha1.DistLockSpec{}, revoked)},
	} {
		held := lockWith(v1alpha1.DistLockSpec{}, holdOf(r))
		facts := multiLockFacts(r, held, c.other)
		facts.Collects = c.collects
		_, e := protocol.Decide(held, protocol.Observed{MultiLocks: []protocol.MultiLockFacts{facts}}, noon)
		if plan := e.MultiLocks[0]; plan.Start || len(plan.Next) > 0 {
			t.Errorf("%s: got the plan %+v", name, plan)
		}
	}
}

// A request that has timed out leaves, although the lock has room for it. It could not pass the waiter anyway.
func TestMultiLock_TimesOutBehindWaiter(t *testing.T) {
	reader := requestAt(bound(shared("reader", 1)), 0, 0)
	writer := requestAt(exclusive("writer"), 1, 1)
	late := timedOut(multiLockRequest("late"))
	late.Mode = v1alpha1.Shared
	s := lockWith(v1alpha1.DistLockSpec{}, holdOf(reader))
	_, e := protocol.Decide(s, protocol.Observed{Requests: []protocol.Request{writer, late}}, noon)
	if got := owners(e.GaveUp); got != late.Owner {
		t.Errorf("%q gave up, want %q", got, late.Owner)
	}
}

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
			observed: protocol.Observed{Holds: map[string]protocol.HoldFacts{r.Owner: {MustStop: v1alpha1.RevokedForJob}}},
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
