package locktest_test

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// deletionWorkload is a few calls of one client for the lock a.
type deletionWorkload struct {
	opts []lock.Option
	// prepare, unless it is nil, sets up other holders.
	prepare func(*testing.T, *locktest.Server)
}

var deletionWorkloads = map[string]deletionWorkload{
	"mutex":       {opts: []lock.Option{lock.OnWait(func(lock.Waiting) {})}},
	"run-once":    {opts: []lock.Option{lock.Once("invoice")}},
	"local turns": {opts: []lock.Option{inTurns}},
	"behind another client": {
		opts: []lock.Option{lock.OnWait(func(lock.Waiting) {})},
		prepare: func(t *testing.T, s *locktest.Server) {
			h := s.Hold("a")
			time.AfterFunc(20*time.Second, func() { _ = h.Release(t.Context()) })
			s.StopController()
		},
	},
	"busy semaphore": {
		prepare: func(t *testing.T, s *locktest.Server) {
			withPermits(s, 10)
			acquireEach(t, s.Client(), slices.Repeat([]string{"a"}, bystanders))
			s.StopController()
		},
	},
}

// run deletes the lock while the response to the nth request is under way, and lets another call of the client notice that
// first. It reports whether there were that many requests.
func (w deletionWorkload) run(t *testing.T, s *locktest.Server, n int64, loseResponse bool) (deleted bool) {
	if w.prepare != nil {
		w.prepare(t, s)
	}
	var requests atomic.Int64
	var c *lock.Client
	c = faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		response, err := next.RoundTrip(req)
		if requests.Add(1) != n {
			return response, err
		}
		s.Delete("a")
		go func() { _, _ = c.Holders(t.Context(), "a") }()
		advance(time.Second)
		if loseResponse && err == nil {
			_ = response.Body.Close()
			return outages["reset"](req)
		}
		return response, err
	})
	ctx := within(t, 5*time.Minute)
	concurrently([]time.Duration{0, 100 * time.Millisecond}, func(delay time.Duration) error {
		advance(delay)
		return c.Do(ctx, "a", workFor(1500*time.Millisecond), w.opts...)
	})
	if ctx.Err() != nil {
		t.Errorf("after a deletion during request %d, a call has kept waiting", n)
	}
	advance(5 * time.Second)
	return requests.Load() >= n
}

// Whenever a lock is deleted, each call for it ends, and none crashes its process.
func TestDeletedLock_AtEachRequest(t *testing.T) {
	for name, w := range deletionWorkloads {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for n, deleted := int64(1), true; deleted; n++ {
				for _, loseResponse := range []bool{true, false} {
					onVirtualTime(t, func(t *testing.T, s *locktest.Server) { deleted = w.run(t, s, n, loseResponse) })
				}
			}
		})
	}
}

// A waiter whose key is deleted learns if the controller refuses to create it again.
func TestDeletedLock_KeyIsRejected(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Hold("a.1")
		request := startWaiter(t.Context(), faultyClient(t, s, rejectKeys), "a.1")
		s.StopController()
		s.Delete("a.1")
		wantIs(t, request.result(t), lock.ErrTooManyKeys)
	})
}

// A call fails if another call of its client has found the lock deleted while it was sending no request.
func TestDeletedLock_BetweenRequests(t *testing.T) {
	deleteAndNotice := func(t *testing.T, s *locktest.Server, c *lock.Client) {
		s.Delete("a")
		_, err := c.Holders(t.Context(), "a")
		wantIs(t, err, lock.ErrNoLock)
	}
	simulate(t, "before its claim", func(t *testing.T, s *locktest.Server) {
		s.Hold("a")
		var c *lock.Client
		c = s.Client(lock.OnEvent(func(_ context.Context, e lock.Event) {
			if e.Kind == lock.EventWaiting {
				deleteAndNotice(t, s, c)
			}
		}))
		wantIs(t, c.Do(t.Context(), "a", nothing), lock.ErrNoLock)
	})
	simulate(t, "before its turn", func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		turn := startWaiter(t.Context(), c, "a", inTurns).granted(t)
		next := startWaiter(t.Context(), c, "a", inTurns)
		deleteAndNotice(t, s, c)
		wantIs(t, turn.Release(t.Context()), lock.ErrNotHeld)
		wantIs(t, next.result(t), lock.ErrNoLock)
	})
}

// A multi-lock request fails once any of its locks is deleted.
func TestDeletedLock_OneOfSeveral(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Hold("b")
		time.AfterFunc(time.Second, func() { s.Delete("b") })
		wantIs(t, s.Client().DoAll(t.Context(), []string{"a", "b"}, nothing, lock.Wait(time.Minute)), lock.ErrNoLock)
	})
}
