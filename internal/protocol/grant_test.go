package protocol_test

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// An Exclusive hold excludes all others.
func TestGrant_ExclusiveExcludesOthers(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{acquire(exclusive("a")), nil, "a=100"},
		step{acquire(exclusive("b")), protocol.ErrHeld, "a=100"},
		step{acquire(shared("s", 1)), protocol.ErrHeld, "a=100"},
		step{release("a", 100, 0), nil, "free"},
		step{acquire(exclusive("b")), nil, "b=102"},
	)
}

// Shared holds coexist and exclude an Exclusive request.
func TestGrant_SharedExcludesExclusive(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{acquire(shared("s", 1)), nil, "s~100"},
		step{acquire(shared("u", 1)), nil, "s~100 u~101"},
		step{acquire(exclusive("a")), protocol.ErrHeld, "s~100 u~101"},
		step{release("s", 100, 0), nil, "u~101"},
		step{acquire(exclusive("a")), protocol.ErrHeld, "u~101"},
		step{release("u", 101, 0), nil, "free"},
		step{acquire(exclusive("a")), nil, "a=104"},
	)
}

// Shared permits add up to at most the capacity.
func TestSemaphore_PermitsUpToCapacity(t *testing.T) {
	play(t, semaphore(5),
		step{acquire(shared("s", 3)), nil, "s~100x3"},
		step{acquire(shared("u", 3)), protocol.ErrHeld, "s~100x3"},
		step{acquire(shared("v", 2)), nil, "s~100x3 v~101x2"},
		step{acquire(shared("w", 1)), protocol.ErrHeld, "s~100x3 v~101x2"},
		step{release("s", 100, 0), nil, "v~101x2"},
		step{acquire(shared("u", 3)), nil, "v~101x2 u~103x3"},
	)
}

// An Exclusive hold of a semaphore excludes all others.
func TestSemaphore_ExclusiveHold(t *testing.T) {
	play(t, semaphore(5),
		step{acquire(exclusive("a")), nil, "a=100"},
		step{acquire(shared("s", 1)), protocol.ErrHeld, "a=100"},
		step{release("a", 100, 0), nil, "free"},
		step{acquire(shared("s", 1)), nil, "s~102"},
		step{acquire(exclusive("a")), protocol.ErrHeld, "s~102"},
	)
}

// Holds that no longer fit drain after the capacity is lowered.
func TestSemaphore_HoldsKeptAfterCapacityLowered(t *testing.T) {
	lower := setSpec(func(s *v1alpha1.DistLockSpec) { s.Capacity = new(int32(2)) })
	play(t, semaphore(6),
		step{acquire(shared("s", 2)), nil, "s~100x2"},
		step{acquire(shared("u", 2)), nil, "s~100x2 u~101x2"},
		step{acquire(shared("v", 2)), nil, "s~100x2 u~101x2 v~102x2"},
		step{lower, nil, "s~100x2 u~101x2 v~102x2"},
		step{acquire(shared("w", 1)), protocol.ErrHeld, "s~100x2 u~101x2 v~102x2"},
		step{renew("s", 100, noon), nil, "s~100x2 u~101x2 v~102x2"},
		step{release("s", 100, 0), nil, "u~101x2 v~102x2"},
		step{acquire(shared("w", 1)), protocol.ErrHeld, "u~101x2 v~102x2"},
		step{release("u", 101, 0), nil, "v~102x2"},
		step{acquire(shared("w", 1)), protocol.ErrHeld, "v~102x2"},
		step{release("v", 102, 0), nil, "free"},
		step{acquire(shared("w", 1)), nil, "w~108"},
	)
}

// A request for more than the capacity is rejected with that reason.
func TestSemaphore_PermitsExceedCapacity(t *testing.T) {
	raise := setSpec(func(s *v1alpha1.DistLockSpec) { s.Capacity = new(int32(6)) })
	play(t, semaphore(5),
		step{acquire(shared("s", 6)), protocol.ErrTooManyPermits, "free"},
		step{raise, nil, "free"},
		step{acquire(shared("s", 6)), nil, "s~101x6"},
	)
}

// At most 256 holds share a lock without a capacity.
func TestGrant_AtMost256SharedHolds(t *testing.T) {
	s := newServer(100, v1alpha1.DistLockSpec{})
	for i := range 256 {
		if err := acquire(shared(fmt.Sprint("s", i), 1000))(s); err != nil {
			t.Fatalf("hold %d: %v", i+1, err)
		}
	}
	if err := acquire(shared("s256", 1))(s); !errors.Is(err, protocol.ErrHeld) {
		t.Fatalf("hold 257: error %v, want %v", err, protocol.ErrHeld)
	}
	if err := release("s7", 107, 0)(s); err != nil {
		t.Fatal(err)
	}
	if err := acquire(shared("s256", 1))(s); err != nil {
		t.Fatalf("hold 256 after a release: %v", err)
	}
}

// An owner that repeats its request keeps its hold and token.
func TestGrant_Idempotent(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{acquire(exclusive("a")), nil, "a=100"},
		step{acquire(exclusive("a")), nil, "a=100"},
		step{queue(exclusive("b")), nil, "a=100 < b"},
		step{acquire(exclusive("a")), nil, "a=100 < b"},
		step{acquire(shared("a", 3)), nil, "a=100 < b"},
	)
}

// A late retry of an acquisition changes nothing.
func TestGrant_LateRetry(t *testing.T) {
	s := play(t, v1alpha1.DistLockSpec{}, step{acquire(exclusive("a")), nil, "a=100"})
	version := s.version
	if err := acquire(exclusive("a"))(s); err != nil || s.version != version {
		t.Fatalf("error %v, version %d; want none and %d", err, s.version, version)
	}
}

// The same owner gets a greater token with its next hold.
func TestToken_IncreasesForSameOwner(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{acquire(exclusive("a")), nil, "a=100"},
		step{release("a", 100, 0), nil, "free"},
		step{acquire(exclusive("a")), nil, "a=102"},
		step{release("a", 100, 0), protocol.ErrNotHeld, "a=102"},
	)
}

// A token is the greater of the resource version and the last token plus one.
func TestToken_ComputedFromVersionAndLastToken(t *testing.T) {
	for _, c := range []struct{ last, version, want int64 }{
		{0, 1, 1},
		{0, 100, 100},
		{99, 100, 100},
		{100, 100, 101},
		{500, 100, 501}, // raised by an administrator
		{1<<53 - 1, 100, 1 << 53},
		{1766000000000000000, 1766000000000000900, 1766000000000000900}, // where versions are nanoseconds
		{1766000000000000900, 1766000000000000900, 1766000000000000901},
		{7, 1766000000000000000, 1766000000000000000}, // a lock that was moved from another cluster
		{v1alpha1.MaxToken - 1, 100, v1alpha1.MaxToken},
		{0, v1alpha1.MaxToken, v1alpha1.MaxToken},
	} {
		s := protocol.State{Version: c.version, Status: v1alpha1.DistLockStatus{FencingToken: c.last}}
		next, err := s.Grant(exclusive("a"), noon)
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if h, _ := next.Hold("a"); h.FencingToken != c.want || next.Status.FencingToken != c.want {
			t.Errorf("%+v: granted %d, recorded %d", c, h.FencingToken, next.Status.FencingToken)
		}
	}
}

// Nothing is granted when no token is left.
func TestToken_Exhausted(t *testing.T) {
	for _, s := range []protocol.State{
		{Version: 100, Status: v1alpha1.DistLockStatus{FencingToken: v1alpha1.MaxToken}},
		{Version: 100, Status: v1alpha1.DistLockStatus{FencingToken: math.MaxInt64}}, // the next number would be negative
		{Version: v1alpha1.MaxToken + 1},
	} {
		if next, err := s.Grant(exclusive("a"), noon); !errors.Is(err, protocol.ErrTokensExhausted) || len(next.Status.Holders) > 0 {
			t.Errorf("%+v: error %v, %s", s, err, show(next.Status))
		}
		if _, err := s.Acquire(exclusive("a"), noon); !errors.Is(err, protocol.ErrTokensExhausted) {
			t.Errorf("%+v: Acquire: error %v", s, err)
		}
	}
}

// Holds that are granted in one write share its token.
func TestToken_SharedWithinOneWrite(t *testing.T) {
	play(t, semaphore(3),
		step{acquire(exclusive("a")), nil, "a=100"},
		step{queue(shared("s", 1), shared("u", 1), shared("v", 1), shared("w", 1)), nil, "a=100 < s u v w"},
		step{release("a", 100, 0), nil, "s~102 u~102 v~102 < w"},
		step{release("u", 102, 0), nil, "s~102 v~102 w~103"},
	)
}

// A recreated lock has a resourceVersion above every earlier token, so its first token is greater too.
func TestToken_IncreasesAfterRecreation(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{acquire(shared("s", 1)), nil, "s~100"},
		step{acquire(shared("u", 1)), nil, "s~100 u~101"},
		step{acquire(shared("v", 1)), nil, "s~100 u~101 v~102"},
		step{recreate(), nil, "free"}, // these are writes 104 and 105
		step{acquire(exclusive("a")), nil, "a=105"},
	)
}

// A direct attempt does not overtake the stored queue.
func TestTryLock_DoesNotOvertakeStoredQueue(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{queue(exclusive("a"), exclusive("b")), nil, "free < a b"},
		step{acquire(exclusive("c")), protocol.ErrQueued, "free < a b"},
		step{acquire(shared("s", 1)), protocol.ErrQueued, "free < a b"},
		step{acquire(exclusive("b")), protocol.ErrQueued, "free < a b"},
		step{acquire(exclusive("a")), nil, "a=101 < b"},
		step{acquire(exclusive("c")), protocol.ErrHeld, "a=101 < b"},
		step{acquire(exclusive("b")), protocol.ErrHeld, "a=101 < b"},
	)
}

// A direct attempt does not join Shared holds ahead of an Exclusive waiter.
func TestTryLock_DoesNotOvertakeExclusiveWaiter(t *testing.T) {
	play(t, v1alpha1.DistLockSpec{},
		step{acquire(shared("s", 1)), nil, "s~100"},
		step{queue(exclusive("a")), nil, "s~100 < a"},
		step{acquire(shared("u", 1)), protocol.ErrQueued, "s~100 < a"},
	)
}

// A direct attempt first grants the lock to the whole stored queue.
func TestTryLock_GrantsStoredQueueFirst(t *testing.T) {
	play(t, semaphore(3),
		step{queue(shared("s", 1), shared("u", 1), shared("v", 1)), nil, "free < s u v"},
		step{acquire(shared("v", 1)), nil, "s~101 u~101 v~101"},
	)
}

// A direct attempt is granted after the stored queue if there is room.
func TestTryLock_GrantedIfPermitsRemainAfterWaiters(t *testing.T) {
	play(t, semaphore(3),
		step{queue(shared("s", 1), shared("u", 1)), nil, "free < s u"},
		step{acquire(shared("v", 2)), protocol.ErrQueued, "free < s u"},
		step{acquire(shared("w", 1)), nil, "s~101 u~101 w~101"},
	)
}

// A grant removes its request from the queue.
func TestGrant_RemovesQueueEntry(t *testing.T) {
	grant := transition(func(s protocol.State) (protocol.State, error) { return s.Grant(exclusive("b"), noon) })
	play(t, v1alpha1.DistLockSpec{},
		step{queue(exclusive("a"), exclusive("b"), exclusive("c")), nil, "free < a b c"},
		step{grant, nil, "b=101 < a c"},
	)
}

// Two writers that decide from the same version cannot both succeed.
func TestGrant_SameVersionConflicts(t *testing.T) {
	s := newServer(100, v1alpha1.DistLockSpec{})
	a, errA := s.read().Acquire(exclusive("a"), noon)
	b, errB := s.read().Acquire(exclusive("b"), noon)
	if errA != nil || errB != nil {
		t.Fatal(errA, errB)
	}
	if err := s.update(a); err != nil {
		t.Fatal(err)
	}
	if err := s.update(b); !errors.Is(err, errConflict) || show(s.lock.Status) != "a=100" {
		t.Fatalf("error %v, %s", err, show(s.lock.Status))
	}
}

// A Shared hold gets a longer lease when there are many holders.
func TestLease_LongerWithManySharedHolds(t *testing.T) {
	s := newServer(100, v1alpha1.DistLockSpec{})
	for i := range 61 {
		w := shared(fmt.Sprint("s", i), 1)
		w.LeaseDurationSeconds = new(int32(15))
		if err := acquire(w)(s); err != nil {
			t.Fatal(err)
		}
	}
	for i, want := range map[int]int32{0: 15, 10: 15, 20: 30, 60: 90} {
		h := s.lock.Status.Holders[i]
		if *h.LeaseDurationSeconds != want || !h.ExpiryTime.Equal(new(metav1.NewMicroTime(h.RenewTime.Add(time.Duration(want)*time.Second)))) {
			t.Errorf("hold %d has %d seconds until %s, want %d", i, *h.LeaseDurationSeconds, h.ExpiryTime, want)
		}
	}
}

// A request keeps waiting after a denial that time can cure, and after no other.
func TestIsContention_Table(t *testing.T) {
	for denial, want := range map[error]bool{protocol.ErrHeld: true, protocol.ErrCooldown: true, protocol.ErrQueued: true, protocol.ErrTooManyPermits: false} {
		if got := protocol.IsContention(denial); got != want {
			t.Errorf("%v: got %t, want %t", denial, got, want)
		}
	}
}

// A lock that is being deleted, or a key that must follow its parent to a hub, is about to be replaced by one that knows
// nothing of its holds. Neither the controller nor a client grants it, because the next holder would overlap.
func TestGrant_NotOnOutgoingLock(t *testing.T) {
	for name, s := range map[string]protocol.State{
		"being deleted":     {Version: 100, Deleted: true},
		"behind its parent": {Version: 100, BehindParent: true},
	} {
		acquired, _ := s.Acquire(exclusive("a"), noon)
		decided, _ := protocol.Decide(s, protocol.Observed{Requests: requestsInOrder("a")}, noon)
		if len(acquired.Status.Holders) > 0 || len(decided.Status.Holders) > 0 {
			t.Errorf("%s: a client stores %s, and the controller %s", name, show(acquired.Status), show(decided.Status))
		}
	}
}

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
