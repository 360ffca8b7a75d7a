package protocol_test

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// A multi-lock request begins to collect its locks long before its caller gives up.
func TestCollectionDelay_ShortTimeout(t *testing.T) {
	claim := &v1alpha1.LockClaim{Spec: v1alpha1.LockClaimSpec{LockName: "a,b"}}
	protocol.AnnotateWait(claim, 20*time.Second)
	if got := protocol.CollectionDelay(request.FromClaim(claim)); got != 2*time.Second {
		t.Errorf("got %s, want a tenth of the timeout", got)
	}
}

// A request keeps no lock while another of its locks can never be granted to it. An ordinary holder is no such obstacle.
func TestCanCollect_Table(t *testing.T) {
	for name, c := range map[string]struct {
		lock protocol.State
		want bool
	}{
		"holder without an object": {lock: protocol.State{Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{{Owner: "a"}}}}, want: true},
		"being deleted":            {lock: protocol.State{Deleted: true}},
		"in a hub":                 {lock: protocol.State{Spec: v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{}}}},
	} {
		facts := protocol.MultiLockFacts{Locks: []protocol.State{c.lock}}
		if got := facts.CanCollect(func(int, types.UID) bool { return false }); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

// Two requests that each kept one lock and waited for the other's would deadlock, so the younger one keeps none.
func TestCanCollect_BehindOlderRequest(t *testing.T) {
	older := multiLockRequest("older")
	for name, status := range map[string]v1alpha1.DistLockStatus{
		"it is queued":          {Queue: []v1alpha1.Waiter{older.Waiter}},
		"it has a partial hold": {Holders: []v1alpha1.Hold{holdOf(older)}},
	} {
		facts := multiLockFacts(multiLockRequest("younger"), protocol.State{}, protocol.State{Status: status})
		if facts.CanCollect(func(_ int, uid types.UID) bool { return uid == older.Ref.UID }) {
			t.Errorf("%s: the younger request may collect its locks", name)
		}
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

// While a pause holds one of its locks, a request queues only for that lock, even if it is in another queue. A waiting pause does
// not have that effect.
func TestNextToCollect_DuringPause(t *testing.T) {
	var mutex v1alpha1.DistLockSpec
	r := multiLockRequest("job")
	held := lockWith(mutex, holdOf(requestOf(jobNaming("", "holder", 0))))
	joined, awaitedByPause := held, held
	joined.Status.Queue = []v1alpha1.Waiter{r.Waiter}
	awaitedByPause.Status.Queue = []v1alpha1.Waiter{pauseRequest("fix").Waiter}
	for name, c := range map[string]struct {
		locks []protocol.State
		want  int
	}{
		"the other lock is held":   {locks: []protocol.State{held, pausedLock(mutex)}, want: 1},
		"it is in the other queue": {locks: []protocol.State{joined, pausedLock(mutex)}, want: 1},
		"the pause is waiting":     {locks: []protocol.State{joined, awaitedByPause}, want: 0},
	} {
		if got := multiLockFacts(r, c.locks...).NextToCollect(); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

// A request gives up a partial hold if a pause is waiting for that lock, or holds another. It keeps the hold while a pause is only
// waiting for the other.
func TestCollection_PartialHoldBesidePause(t *testing.T) {
	var mutex v1alpha1.DistLockSpec
	r := multiLockRequest("job")
	awaitedByPause := func(s protocol.State) protocol.State {
		s.Status.Queue = []v1alpha1.Waiter{pauseRequest("fix").Waiter}
		return s
	}
	collected, held := lockWith(mutex, holdOf(r)), lockWith(mutex, holdOf(requestOf(jobNaming("", "holder", 0))))
	for name, c := range map[string]struct {
		locks   []protocol.State
		givesUp bool
	}{
		"a pause holds the other lock":  {locks: []protocol.State{collected, pausedLock(mutex)}, givesUp: true},
		"a pause awaits the other lock": {locks: []protocol.State{collected, awaitedByPause(held)}},
		"a pause awaits this lock":      {locks: []protocol.State{awaitedByPause(collected), held}, givesUp: true},
	} {
		facts := multiLockFacts(r, c.locks...)
		facts.Collects = true
		if got := facts.CanAdvance(); got != c.givesUp {
			t.Errorf("%s: got %t, want %t", name, got, c.givesUp)
		}
	}
}
