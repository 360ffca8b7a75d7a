package protocol_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

func TestRelease_LateDoesNotAffectNextHolder(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{acquire(exclusive("a")), nil, "a=100"},
		step{expire("a", 100, time.Hour), nil, "free"},
		step{acquire(exclusive("b")), nil, "b=102"},
		step{release("a", 100, 0), protocol.ErrNotHeld, "b=102"},
		step{release("a", 102, 0), protocol.ErrNotHeld, "b=102"},
		step{release("b", 100, 0), protocol.ErrNotHeld, "b=102"},
		step{expire("a", 100, 0), protocol.ErrNotHeld, "b=102"},
		step{expire("b", 100, 0), protocol.ErrNotHeld, "b=102"},
	)
}

// A retried release does not end the owner's next hold.
func TestRelease_RetryDoesNotEndNextHold(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{acquire(exclusive("a")), nil, "a=100"},
		step{release("a", 100, 0), nil, "free"},
		step{acquire(exclusive("a")), nil, "a=102"},
		step{release("a", 100, 0), protocol.ErrNotHeld, "a=102"},
	)
}

// A release grants the lock to the head of the stored queue.
func TestRelease_HandsOverToStoredQueue(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{acquire(exclusive("a")), nil, "a=100"},
		step{queue(exclusive("b"), exclusive("c"), shared("s", 1), shared("u", 1), exclusive("d")), nil, "a=100 < b c s u d"},
		step{release("a", 100, 0), nil, "b=102 < c s u d"},
		step{release("b", 102, 0), nil, "c=103 < s u d"},
		step{release("c", 103, 0), nil, "s~104 u~104 < d"},
		step{release("s", 104, 0), nil, "u~104 < d"},
		step{release("u", 104, 0), nil, "d=106"},
		step{release("d", 106, 0), nil, "free"},
	)
}

// A hold that is handed over matches the waiter's request.
func TestRelease_HandoverMatchesRequest(t *testing.T) {
	ref := &v1alpha1.ObjectRef{APIVersion: "batch/v1", Kind: "Job", Name: "j", UID: "1"}
	waiter := v1alpha1.Waiter{Owner: "job/j/1", Mode: v1alpha1.Shared, Permits: 2, LeaseDurationSeconds: new(int32(30)), Client: "program", Ref: ref}
	s := play(t, semaphore(3),
		step{acquire(exclusive("a")), nil, "a=100"},
		step{queue(waiter), nil, "a=100 < job/j/1x2"},
		step{release("a", 100, 0), nil, "job/j/1~102x2"},
	)
	h, _ := s.read().Hold("job/j/1")
	if *h.LeaseDurationSeconds != 30 || *h.Ref != *ref || !h.ExpiryTime.Time.Equal(noon.Add(30*time.Second)) ||
		!h.AcquireTime.Time.Equal(noon) || !h.RenewTime.Time.Equal(noon) || s.lock.Status.LastGranted != "job/j/1" || s.lock.Status.LastClient != "program" {
		t.Errorf("%+v, lastGranted %q, lastClient %q", h, s.lock.Status.LastGranted, s.lock.Status.LastClient)
	}
}

// No waiter overtakes the first one that does not fit.
func TestRelease_BlockedHeadIsNotOvertaken(t *testing.T) {
	play(t, semaphore(4),
		step{acquire(shared("s", 2)), nil, "s~100x2"},
		step{acquire(shared("u", 2)), nil, "s~100x2 u~101x2"},
		step{queue(shared("v", 3), shared("w", 1), exclusive("a")), nil, "s~100x2 u~101x2 < vx3 w a"},
		step{release("s", 100, 0), nil, "u~101x2 < vx3 w a"},
		step{handOver(), nil, "u~101x2 < vx3 w a"},
		step{release("u", 101, 0), nil, "v~104x3 w~104 < a"},
	)
}

// A waiter for more than the capacity does not block later waiters.
func TestRelease_SkipsWaiterExceedingCapacity(t *testing.T) {
	lower := setSpec(func(s *v1alpha1.DistLockSpec) { s.Capacity = new(int32(2)) })
	play(t, semaphore(5),
		step{acquire(shared("s", 5)), nil, "s~100x5"},
		step{queue(shared("u", 4), shared("v", 2), exclusive("a")), nil, "s~100x5 < ux4 vx2 a"},
		step{lower, nil, "s~100x5 < ux4 vx2 a"},
		step{release("s", 100, 0), nil, "v~103x2 < a"},
		step{release("v", 103, 0), nil, "a=104"},
	)
}

// A waiter that already holds the lock leaves the queue.
func TestRelease_DropsWaiterThatAlreadyHolds(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{acquire(shared("s", 1)), nil, "s~100"},
		step{acquire(shared("u", 1)), nil, "s~100 u~101"},
		step{queue(shared("s", 1), shared("v", 1)), nil, "s~100 u~101 < s v"},
		step{release("u", 101, 0), nil, "s~100 v~103"},
	)
}

// A release before minHoldSeconds starts a cooldown for the remaining time.
func TestCooldown_CoversRemainingMinHold(t *testing.T) {
	for heldFor, want := range map[time.Duration]string{
		-time.Second:            "free closed 10s < b",
		0:                       "free closed 10s < b",
		time.Millisecond:        "free closed 10s < b",
		time.Second:             "free closed 9s < b",
		9*time.Second + 1:       "free closed 1s < b",
		10*time.Second - 1:      "free closed 1s < b",
		10 * time.Second:        "b=102",
		10000 * time.Hour:       "b=102",
		3 * time.Second / 2:     "free closed 9s < b",
		10*time.Second + 1:      "b=102",
		8999 * time.Millisecond: "free closed 2s < b",
	} {
		play(t, v1alpha1.DistLockSpec{MinHoldSeconds: 10},
			step{acquire(exclusive("a")), nil, "a=100"},
			step{queue(exclusive("b")), nil, "a=100 < b"},
			step{release("a", 100, heldFor), nil, want},
		)
	}
}

// A lock is not granted until its cooldown has ended.
func TestCooldown_BlocksGrants(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{MinHoldSeconds: 10},
		step{acquire(shared("s", 1)), nil, "s~100"},
		step{acquire(shared("u", 1)), nil, "s~100 u~101"},
		step{release("s", 100, time.Second), nil, "u~101 closed 9s"},
		step{acquire(shared("v", 1)), protocol.ErrCooldown, "u~101 closed 9s"},
		step{acquire(shared("u", 1)), nil, "u~101 closed 9s"},
		step{queue(shared("v", 1)), nil, "u~101 closed 9s < v"},
		step{release("u", 101, time.Minute), nil, "free closed 9s < v"},
		step{acquire(shared("v", 1)), protocol.ErrCooldown, "free closed 9s < v"},
		step{handOver(), nil, "free closed 9s < v"},
		step{open(), nil, "free < v"},
		step{handOver(), nil, "v~106"},
	)
}

// The lock delay applies after an expiry, and not after a release.
func TestCooldown_LockDelayOnlyAfterExpiry(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{LockDelaySeconds: 7},
		step{acquire(exclusive("a")), nil, "a=100"},
		step{queue(exclusive("b"), exclusive("c")), nil, "a=100 < b c"},
		step{release("a", 100, 0), nil, "b=102 < c"},
		step{expire("b", 102, time.Minute), nil, "free closed 7s < c"},
		step{open(), nil, "free < c"},
		step{acquire(exclusive("c")), nil, "c=105"},
	)
}

// An expiry starts a cooldown for the longer of the lock delay and the minimum hold.
func TestCooldown_LongerOfLockDelayAndMinHold(t *testing.T) {
	for heldFor, want := range map[time.Duration]string{5 * time.Second: "free closed 15s", 14 * time.Second: "free closed 7s"} {
		play(t, v1alpha1.DistLockSpec{LockDelaySeconds: 7, MinHoldSeconds: 20},
			step{acquire(exclusive("a")), nil, "a=100"},
			step{expire("a", 100, heldFor), nil, want},
		)
	}
}

// An observer times a cooldown from when it first saw the token and closedSeconds. Even if it has missed the end of
// one cooldown, it must recognize the next as a new one.
func TestCooldown_ConsumesToken(t *testing.T) {
	s := newServer(100, v1alpha1.DistLockSpec{MinHoldSeconds: 10, LockDelaySeconds: 7})
	for i := range 50 {
		if err := acquire(shared(fmt.Sprint("s", i), 1))(s); err != nil {
			t.Fatal(err)
		}
	}
	seen := map[string]bool{}
	for i := range 50 {
		end := expire // closes the lock for lockDelaySeconds
		if i%3 == 0 {
			end = release // closes it for the last second of minHoldSeconds
		}
		if err := end(fmt.Sprint("s", i), int64(100+i), 9*time.Second)(s); err != nil {
			t.Fatal(err)
		}
		if closed := s.lock.Status.ClosedSeconds; closed > 10 {
			t.Fatalf("after %d holds have ended, the lock is closed for %d s", i+1, closed)
		}
		closing := fmt.Sprint(s.lock.Status.FencingToken, s.lock.Status.ClosedSeconds)
		if seen[closing] {
			t.Fatalf("after %d holds have ended, the lock is closed as it was before: %s", i+1, show(s.lock.Status))
		}
		seen[closing] = true
		if i%2 == 0 {
			if err := open()(s); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// The cooldown lasts for the longer of the two durations, and not for their sum.
func TestCooldown_NotCumulative(t *testing.T) {
	for _, c := range []struct{ closed, want, is int32 }{{0, 4, 4}, {2, 4, 4}, {4, 4, 4}, {6, 4, 6}, {10, 10, 10}} {
		s := newServer(100, v1alpha1.DistLockSpec{MinHoldSeconds: 10})
		if err := acquire(exclusive("a"))(s); err != nil {
			t.Fatal(err)
		}
		state := s.read()
		state.Status.ClosedSeconds = c.closed
		next, err := state.Release("a", 100, time.Duration(10-c.want)*time.Second, noon)
		if err != nil {
			t.Fatal(err)
		}
		if got := next.Status.ClosedSeconds; got != c.is {
			t.Errorf("%+v: closed for %d s", c, got)
		}
	}
}

// A cooldown lasts no longer than the spec allows.
func TestCooldown_LimitedBySpec(t *testing.T) {
	closed := protocol.State{Spec: v1alpha1.DistLockSpec{MinHoldSeconds: 60, LockDelaySeconds: 10}, Status: v1alpha1.DistLockStatus{ClosedSeconds: 60}}
	spec := func(minHold, lockDelay int32) protocol.State {
		s := closed
		s.Spec.MinHoldSeconds, s.Spec.LockDelaySeconds = minHold, lockDelay
		return s
	}
	for name, c := range map[string]struct {
		state protocol.State
		want  time.Duration
	}{
		"as it was":        {closed, 40 * time.Second},
		"raised":           {spec(3600, 10), 40 * time.Second},
		"lowered":          {spec(30, 10), 10 * time.Second},
		"lowered too late": {spec(5, 10), 0},
		"removed":          {spec(0, 0), 0},
	} {
		if left := c.state.CooldownRemaining(20 * time.Second); left != c.want {
			t.Errorf("%s: closed for another %v, want %v", name, left, c.want)
		}
	}
}

// An observer that has missed the end of one cooldown still waits for all of the next one.
func TestCooldown_TimedFromItsOwnStart(t *testing.T) {
	seen := protocol.ObservedCooldown[int]{Token: 7, Seconds: 30, First: 1}
	for name, c := range map[string]struct {
		status v1alpha1.DistLockStatus
		want   int
	}{
		"unchanged":  {v1alpha1.DistLockStatus{FencingToken: 7, ClosedSeconds: 30}, 1},
		"new token":  {v1alpha1.DistLockStatus{FencingToken: 9, ClosedSeconds: 30}, 2},
		"new length": {v1alpha1.DistLockStatus{FencingToken: 7, ClosedSeconds: 60}, 2},
	} {
		if got := seen.Observe(c.status, 2).First; got != c.want {
			t.Errorf("%s: timed from %d, want %d", name, got, c.want)
		}
	}
}

// A handover keeps the modes that the controller has stored, unless the capacity was removed since.
func TestHandOver_StoredModes(t *testing.T) {
	waiting := []protocol.Request{requestAt(shared("b", 1), 1, 1), requestAt(shared("c", 1), 2, 2)}
	for want, spec := range map[string]v1alpha1.DistLockSpec{"b~103 c~103": semaphore(3), "b=103 < c": {}} {
		play(t, semaphore(2),
			step{acquire(exclusive("a")), nil, "a=100"},
			step{decide(protocol.Observed{Requests: waiting}), nil, "a=100 < b c"},
			step{setSpec(func(s *v1alpha1.DistLockSpec) { *s = spec }), nil, "a=100 < b c"},
			step{release("a", 100, 0), nil, want},
		)
	}
}

// A client does not know that its key must follow the parent to a hub. Its release must find no waiter, whose hold would
// overlap one in another cluster.
func TestHandOver_KeyBehindParent(t *testing.T) {
	s := heldBy("a")
	s.BehindParent = true
	s.Status.Queue = waiters("b")
	decided, _ := protocol.Decide(s, protocol.Observed{Requests: requestsInOrder("b")}, noon)
	released, err := protocol.State{Version: 101, Status: decided.Status}.Release("a", 50, 0, noon)
	if got := show(released.Status); err != nil || got != "free" {
		t.Errorf("got %s, and the error %v", got, err)
	}
}

// Once the controller has seen that the capacity is gone, readers share the lock again, and do not wait for each other.
func TestHandOver_SharedAfterCapacityIsRemoved(t *testing.T) {
	readers := protocol.Observed{Requests: []protocol.Request{requestAt(shared("b", 1), 1, 1), requestAt(shared("c", 1), 2, 2)}}
	play(t, semaphore(2),
		step{do: acquire(exclusive("a")), want: "a=100"},
		step{do: decide(readers), want: "a=100 < b c"},
		step{do: setSpec(func(s *v1alpha1.DistLockSpec) { s.Capacity = nil }), want: "a=100 < b c"},
		step{do: decide(readers), want: "a=100 < b c"},
		step{do: release("a", 100, 0), want: "b~104 c~104"},
	)
}
