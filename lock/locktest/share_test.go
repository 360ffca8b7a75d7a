package locktest_test

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/load"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// Requests that wait in the client tolerate rejected credentials for as long as those in the queue, and no longer.
func TestBusyLock_RejectedCredentialsOutsideQueue(t *testing.T) {
	const requests = 100
	for name, c := range map[string]struct {
		rejection time.Duration
		wantAll   bool
	}{
		"brief":   {rejection: 3 * time.Second, wantAll: true},
		"lasting": {rejection: time.Hour},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			u := newUnluckyClient(t, s)
			var served atomic.Int64
			var callers sync.WaitGroup
			start := func(n int) {
				for range n {
					callers.Go(func() {
						_ = u.Do(t.Context(), "a", func(context.Context, *lock.Hold) error { // served shows the result
							served.Add(1)
							advance(200 * time.Millisecond)
							return nil
						})
					})
				}
			}
			start(requests / 4) // the client learns that the lock is fast
			advance(500 * time.Millisecond)
			start(requests * 3 / 4)
			advance(500 * time.Millisecond)
			began := time.Now()
			u.fail(respond(http.StatusUnauthorized, 0))
			withPermits(s, 15) // the grants make room for further claims
			restore := time.AfterFunc(c.rejection, func() { u.fail(nil) })
			callers.Wait()
			restore.Stop()
			u.fail(nil)
			if took, n := time.Since(began), served.Load(); (n == requests) != c.wantAll || !c.wantAll && took > time.Minute {
				t.Errorf("%d of %d requests were served, and the last one ended after %s", n, requests, took)
			}
		})
	}
}

// A Shared lock keeps its long holders and keeps serving, although new clients suddenly make requests faster than claims
// could be created.
func TestShare_FloodKeepsHolders_Slow(t *testing.T) {
	const longHolders = 3
	for name, c := range map[string]struct {
		permits                 int32
		clients                 int
		perSecond, minPerSecond float64
		timeout                 time.Duration
	}{
		"read lock": {clients: 5, perSecond: 350, minPerSecond: 20, timeout: 5 * time.Second},
		"semaphore": {permits: 50, clients: 30, perSecond: 150, minPerSecond: 12, timeout: 10 * time.Second},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			if c.permits > 0 {
				withPermits(s, c.permits)
			}
			clients := clientsOfSmallServer(t, s, longHolders+c.clients)
			w := &load.Workload{
				Clients: clients[longHolders:], Lock: "a", Options: []lock.Option{lock.Shared()}, MinWork: 200 * time.Millisecond, ExtraWork: 800 * time.Millisecond,
				Timeout: c.timeout, WarmUp: 8 * time.Second, Period: 8 * time.Second,
			}
			r := w.HoldDuring(t.Context(), clients[:longHolders], func() load.Result { return w.Arrive(t.Context(), c.perSecond) })
			t.Logf("%.1f requests were served per second, and %d holders lost", r.PerSecond, r.Lost)
			if r.Lost > 0 || r.PerSecond < c.minPerSecond {
				t.Errorf("want at least %.0f per second, and no lost holder", c.minPerSecond)
			}
			fixture.Must(t, r.Err)
		})
	}
}

// A read lock that can keep up serves every request, although its grants take long because the API server is distant.
func TestShare_DistantServer_Slow(t *testing.T) {
	simulate(t, "100 requests per second", func(t *testing.T, s *locktest.Server) {
		s.SetLatency(locktest.Latency{Lag: 2 * time.Millisecond, Write: func() time.Duration { return 100 * time.Millisecond }})
		w := &load.Workload{
			Clients: []*lock.Client{s.Client(), s.Client(), s.Client(), s.Client(), s.Client()}, Lock: "a", Options: []lock.Option{lock.Shared()},
			MinWork: 100 * time.Millisecond, ExtraWork: 200 * time.Millisecond, Timeout: 3 * time.Second, WarmUp: 5 * time.Second, Period: 8 * time.Second,
		}
		r := w.Arrive(t.Context(), 100)
		fixture.Must(t, r.Err)
		if len(r.Waits) < r.Requested {
			t.Errorf("%d of %d requests were served", len(r.Waits), r.Requested)
		}
	})
}

// A read lock that can keep up serves every request, although one of its ten clients makes most of them.
func TestShare_FollowsDemand_Slow(t *testing.T) {
	simulate(t, "25 requests per second", func(t *testing.T, s *locktest.Server) {
		clients := clientsOfSmallServer(t, s, 10)
		w := &load.Workload{
			Clients: append(clients, slices.Repeat(clients[:1], 40)...), Lock: "a", Options: []lock.Option{lock.Shared()},
			MinWork: 200 * time.Millisecond, ExtraWork: 800 * time.Millisecond, Timeout: 5 * time.Second, WarmUp: 8 * time.Second, Period: 8 * time.Second,
		}
		r := w.Arrive(t.Context(), 25)
		fixture.Must(t, r.Err)
		if len(r.Waits) < r.Requested || r.MedianWait() > time.Second {
			t.Errorf("%d of %d requests were served, after a median wait of %s", len(r.Waits), r.Requested, r.MedianWait())
		}
	})
}

// A backlog that needs most of its timeout is served completely and in order, although it spends that time in the client.
func TestShare_CausesNoTimeout(t *testing.T) {
	simulate(t, "six free permits", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		results := every(20*time.Millisecond, 150, func() error { return u.Do(t.Context(), "a", workFor(400*time.Millisecond), lock.Wait(11*time.Second)) })
		wantNoErrors(t, results.errorsExcept(nil))
		if last := results[len(results)-1].took; last < 8*time.Second {
			t.Errorf("the last call has passed others, and took only %s", last)
		}
	})
}

// Two hundred long readers hold a busy lock together, soon after the Exclusive hold that they have waited for.
func TestShare_ReadersFillLockAfterExclusiveHold(t *testing.T) {
	const readers = 200
	simulate(t, "read lock", func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{})
		s.SetLatency(locktest.Latency{Lag: time.Millisecond, Write: func() time.Duration { return 30 * time.Millisecond }})
		w := &load.Workload{
			Clients: []*lock.Client{s.Client(), s.Client()}, Lock: "a", Options: []lock.Option{lock.Shared()}, MinWork: 300 * time.Millisecond, Period: 2 * time.Second,
		}
		fixture.Must(t, w.Arrive(t.Context(), 30).Err)
		writer := s.Hold("a")
		for i := range readers {
			background(func() error { return w.Clients[i%2].Do(t.Context(), "a", workFor(2*time.Second), lock.Shared()) })
			advance(5 * time.Millisecond)
		}
		advance(200 * time.Millisecond)
		fixture.Must(t, writer.Release(t.Context()))
		advance(300 * time.Millisecond)
		if n := len(s.Status("a").Holders); n != readers {
			t.Errorf("the lock has %d holders", n)
		}
	})
}
