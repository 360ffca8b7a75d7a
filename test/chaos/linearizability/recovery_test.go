package linearizability

import (
	"maps"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

func withLock(lock string, t *history.Turn) *history.Turn {
	t.Lock = lock
	return t
}

// A recovery lasts for as long as a lock with waiters stays free.
func TestRecovery_FreeLockWithWaiters(t *testing.T) {
	keeps := &history.Turn{Lock: "lock1", AllLocks: "lock1,lock2", Requested: 3, Refused: 33}
	turns := []*history.Turn{
		keeps, withLock("lock1", newTurn("g", 0, 7, 5, 34, 34)),
		withLock("ledger", newTurn("a", 0, 1, 5, 30, 40)), withLock("ledger", newTurn("b", 0, 2, 25, 50, 60)),
		withLock("book", newTurn("c", 0, 3, 1, 2, 19)), withLock("book", newTurn("d", 0, 4, 25, 90, 95)), // no waiter at 20
		withLock("diary", newTurn("e", 0, 5, 1, 2, 24)), withLock("diary", newTurn("f", 0, 6, 5, 28, 99)), // the lock was held until 24, and at 70
	}
	got := recoveries(turns, []injected{{"killed", 10, 20}, {"stalled", 35, 45}, {"frozen", 46, 70}})
	if want := map[string]time.Duration{"killed": 10, "frozen": 20}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if broken := checkRecoveryTimes(map[string]time.Duration{"killed": recovery, "frozen": recovery + 1}); len(broken) != 1 {
		t.Errorf("found %q, want one", broken)
	}
}
