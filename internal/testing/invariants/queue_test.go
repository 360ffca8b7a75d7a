package invariants

import (
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

func queuedAt(v Version, owners ...string) Version {
	l := v.Object.(*v1alpha1.DistLock)
	for _, o := range owners {
		l.Status.Queue = append(l.Status.Queue, v1alpha1.Waiter{Owner: o, Mode: v1alpha1.Exclusive, Permits: 1})
	}
	return v
}

// The checker finds a request that overtakes the stored queue.
func TestChecker_StoredQueueOvertaken(t *testing.T) {
	alone := func(owner string) v1alpha1.Hold { // a direct request
		return v1alpha1.Hold{Owner: owner, Mode: v1alpha1.Exclusive, Permits: 1, FencingToken: 7}
	}
	held, freed := queuedAt(lockAt(10, 5, holdBy("a", 5, v1alpha1.Exclusive)), "b", "c"), queuedAt(lockAt(11, 5), "b", "c")
	for name, c := range map[string]struct {
		next            Version
		reportViolation int
	}{
		"the first is next":                            {queuedAt(lockAt(12, 7, holdBy("b", 7, v1alpha1.Exclusive)), "c"), 0},
		"the first has left":                           {lockAt(12, 7, holdBy("c", 7, v1alpha1.Exclusive)), 0},
		"the second is next":                           {queuedAt(lockAt(12, 7, holdBy("c", 7, v1alpha1.Exclusive)), "b"), 1},
		"a direct request with waiters":                {queuedAt(lockAt(12, 7, alone("client/x")), "b", "c"), 2},
		"a Job that was not stored yet":                {queuedAt(lockAt(12, 7, holdBy("d", 7, v1alpha1.Exclusive)), "b", "c"), 0},
		"a direct request after the waiters have left": {lockAt(12, 7, alone("client/x")), 0},
	} {
		if broken := Check([]Version{held, freed, c.next}); len(broken) != c.reportViolation {
			t.Errorf("%s: got %q, want %d breaks", name, broken, c.reportViolation)
		}
	}
}
