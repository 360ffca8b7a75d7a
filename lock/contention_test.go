package lock_test

import (
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// withLocalWaiter returns a held lock, and another client that has one waiter and a stopped clock.
func withLocalWaiter(t *testing.T, ns string) (*v1alpha1.DistLock, *lock.Hold, *program, *lock.Clock) {
	t.Helper()
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
	h, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	clock := &lock.Clock{}
	clock.Stop()
	p := newProgramWith(t, ns, clock)
	t.Cleanup(clock.Resume)
	acquire(t, p, "ledger")
	p.awaitRequests(t, "GET distlocks", 2)
	time.Sleep(time.Second) //nolint:forbidigo // virtual time
	p.taken()
	return l, h, p, clock
}

// Only a recent observation lets a request queue without reading the lock.
func TestContention_RecentlyHeldLockIsNotReread(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		_, _, p, clock := withLocalWaiter(t, ns)
		for _, want := range [][]string{{"POST lockclaims"}, {"GET distlocks", "POST lockclaims", "GET distlocks"}} {
			acquire(t, p, "ledger")
			p.awaitRequests(t, "POST lockclaims", 1)
			time.Sleep(time.Second) //nolint:forbidigo // virtual time
			if got := p.taken(); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			clock.Jump(time.Second, time.Second)
		}
	})
}

// A grant that precedes the response to the claim is found without polling.
func TestContention_GrantArrivesBeforeCreateResponse(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l, h, p, _ := withLocalWaiter(t, ns)
		enqueue(t, l)
		earlier := read(t, l).Status.Queue[0].Owner
		stored, respond := make(chan struct{}), make(chan struct{})
		p.behave(only("POST lockclaims", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			response, err := next.RoundTrip(req)
			close(stored)
			<-respond
			return response, err
		}))
		urgent := acquire(t, p, "ledger", lock.Ahead(time.Minute))
		<-stored
		enqueue(t, l)
		edit(t, l, func(s *v1alpha1.DistLockStatus) { *s = protocol.State{Status: *s}.Leave(earlier).Status })
		fixture.Must(t, h.Release(t.Context()))
		time.Sleep(time.Second) //nolint:forbidigo // virtual time
		began := time.Now()
		close(respond)
		urgent.hold(t)
		if took := time.Since(began); took > time.Second {
			t.Errorf("found the grant after %s", took)
		}
	})
}

// releasedBeforeARefill returns a free lock with waiters beyond its empty stored queue, and the client that released it.
func releasedBeforeARefill(t *testing.T, ns string) (*v1alpha1.DistLock, *program, *acquiring) {
	t.Helper()
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
	p, q := newProgram(t, ns), newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	waiter := acquire(t, q, "ledger")
	q.awaitRequests(t, "GET distlocks", 2)
	edit(t, l, func(s *v1alpha1.DistLockStatus) { s.Waiting = 1 })
	fixture.Must(t, h.Release(t.Context()))
	return l, p, waiter
}

// A returning client does not overtake waiters beyond the stored queue.
func TestContention_ReturningClientDoesNotOvertake(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l, p, waiter := releasedBeforeARefill(t, ns)
		acquire(t, p, "ledger")
		time.Sleep(50 * time.Millisecond) //nolint:forbidigo // virtual time
		if holders := read(t, l).Status.Holders; len(holders) > 0 {
			t.Fatalf("%s overtook the waiter", holders[0].Owner)
		}
		enqueue(t, l)
		waiter.hold(t)
	})
}

// A controller outage delays a returning client once, and within its deadline.
func TestContention_ControllerOutageDelaysOnlyOneAcquisition(t *testing.T) {
	t.Parallel()
	for wait, limit := range map[time.Duration]time.Duration{time.Minute: time.Second, 200 * time.Millisecond: 200 * time.Millisecond} {
		t.Run(wait.String(), func(t *testing.T) {
			onVirtualTime(t, func(t *testing.T, ns string) {
				_, p, _ := releasedBeforeARefill(t, ns)
				began := time.Now()
				for range 5 {
					h, err := p.Acquire(t.Context(), "ledger", lock.Wait(wait))
					fixture.Must(t, err)
					fixture.Must(t, h.Release(t.Context()))
				}
				if took := time.Since(began); took >= limit {
					t.Errorf("five acquisitions took %s, want less than %s", took, limit)
				}
			})
		})
	}
}

// If fifty clients race for a free lock, exactly one acquires it.
func TestContention_OneOfFiftyWins(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	const n = 50
	all := make([]*program, n)
	for i := range all {
		all[i] = newProgram(t, ns)
	}
	start := make(chan struct{})
	var trying sync.WaitGroup
	var mu sync.Mutex
	var won []*lock.Hold
	for _, p := range all {
		trying.Go(func() {
			<-start
			h, err := p.TryAcquire(t.Context(), "ledger")
			if err != nil {
				wantIs(t, err, lock.ErrHeld)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			won = append(won, h)
		})
	}
	close(start)
	trying.Wait()
	if now := read(t, l); len(won) != 1 || now.Status.Holders[0].Owner != won[0].Owner() {
		t.Fatalf("%d won: %+v", len(won), now.Status)
	}
	asked, most := 0, 0
	for _, p := range all {
		k := len(p.taken())
		asked, most = asked+k, max(most, k)
	}
	t.Logf("%d requests in all, at most %d by one", asked, most)
	if most > 3 { // a read, a write that conflicts, and a read
		t.Errorf("%d requests by one", most)
	}
}
