package locktest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// Calls wait in the client's own queue until their timeout, and then report that.
func TestAcquire_Burst(t *testing.T) {
	simulate(t, "enough time", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.delay(300 * time.Millisecond)
		wantNoErrors(t, concurrently(createLocks(s, "l", crowdSize), func(name string) error { return c.Do(t.Context(), name, nothing) }))
	})
	simulate(t, "too little time", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.delay(300 * time.Millisecond)
		names := createLocks(s, "l", 300)
		for i := range 100 {
			names = append(names, fmt.Sprint("a.new", i))
		}
		wantBusy(t, concurrently(names, func(name string) error { return c.Do(t.Context(), name, nothing, lock.Wait(4*time.Second)) }))
	})
	simulate(t, "outage", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		fixture.Must(t, c.Do(t.Context(), "a", nothing))
		w.fail(outages["silent"])
		began := time.Now()
		errs := concurrently(createLocks(s, "l", 500), func(name string) error { return c.Do(t.Context(), name, nothing) })
		if len(errs) != 500 || errors.Is(errors.Join(errs...), lock.ErrBusy) || time.Since(began) > 20*time.Second {
			t.Errorf("%d errors after %s", len(errs), time.Since(began))
		}
	})
}

// A call with a canceled context sends no request.
func TestAcquire_CanceledContext(t *testing.T) {
	eachOutage(t, func(t *testing.T, _ *locktest.Server, h holder, board *switchboard) {
		fixture.Must(t, h.cycle(t.Context()))
		advance(time.Minute)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		before, err := board.requests.Load(), h.cycle(ctx)
		advance(time.Minute)
		if !errors.Is(err, context.Canceled) || errors.Is(err, lock.ErrHeld) || board.requests.Load() != before {
			t.Errorf("%d requests: %v", board.requests.Load()-before, err)
		}
	})
}

// The cause of a caller's context is never taken for the result of a request.
func TestAcquire_ContextCauseIsNotALockError(t *testing.T) {
	for _, cause := range []error{lock.ErrLost, lock.ErrNotHeld, lock.ErrAlreadyDone, lock.ErrHeld, apierrors.NewNotFound(schema.GroupResource{}, "order")} {
		simulate(t, cause.Error(), func(t *testing.T, s *locktest.Server) {
			c, w := wiredClient(t, s)
			h, err := c.Acquire(t.Context(), "a")
			fixture.Must(t, err)
			fixture.Must(t, c.Do(t.Context(), "b", nothing))
			w.delay(2 * time.Second)
			for _, call := range []func(context.Context) error{h.Check, func(ctx context.Context) error { return c.Do(ctx, "b", nothing) }, h.Release} {
				ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, cause)
				if err := call(ctx); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, cause) {
					t.Errorf("got %v", err)
				}
				cancel()
			}
			advance(5 * time.Second)
			if s.Held("a") {
				t.Error("the release was not retried")
			}
		})
	}
}

// One error response, to whichever request, ends no acquisition.
func TestAcquire_TransientServerError(t *testing.T) {
	for _, code := range []int{http.StatusInternalServerError, http.StatusUnauthorized} {
		for _, kind := range kinds {
			simulate(t, fmt.Sprint(code, "/", kind), func(t *testing.T, s *locktest.Server) {
				for failing := range int64(6) {
					other := s.Hold("a")
					time.AfterFunc(time.Second, func() { _ = other.Release(t.Context()) })
					h := newHolder(t, kind, s, func(s *locktest.Server, opts ...lock.ClientOption) *lock.Client {
						c, w := wiredClient(t, s, opts...)
						var seen atomic.Int64
						w.failIf(func(*http.Request) network { return map[int64]network{failing + 1: respond(code, 0)}[seen.Add(1)] })
						return c
					})
					fixture.Must(t, h.cycle(t.Context()))
					advance(time.Minute)
				}
			})
		}
	}
}

// A call with Wait outlasts an outage that began before it, and otherwise reports it at the deadline.
func TestAcquire_WaitDuringOutage(t *testing.T) {
	eachOutage(t, func(t *testing.T, _ *locktest.Server, h holder, board *switchboard) {
		board.down.Store(true)
		began := time.Now()
		_, err := h.acquire(t.Context(), lock.Wait(time.Minute))
		wantIs(t, err, lock.ErrUnavailable, context.DeadlineExceeded)
		if time.Since(began).Truncate(time.Second) != time.Minute {
			t.Errorf("returned after %s", time.Since(began))
		}
		time.AfterFunc(time.Minute, func() { board.down.Store(false) })
		_, err = h.acquire(t.Context(), lock.Wait(10*time.Minute))
		fixture.Must(t, err)
	})
}

// Credentials that stay invalid end a call long before its timeout, with a documented error.
func TestAcquire_InvalidCredentials(t *testing.T) {
	simulate(t, "401", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.fail(respond(http.StatusUnauthorized, 0))
		began := time.Now()
		for _, err := range []error{c.Do(t.Context(), "a", nothing, lock.Wait(time.Hour)), c.Lead(t.Context(), "a", nothing)} {
			if !errors.Is(err, lock.ErrUnavailable) || !apierrors.IsUnauthorized(err) || time.Since(began) > time.Minute {
				t.Errorf("after %s: %v", time.Since(began), err)
			}
		}
	})
}

// A request that has not read the lock starts over if its grant expires before the response arrives.
func TestAcquire_CachedGrantExpiresInTransit(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		fixture.Must(t, c.Do(t.Context(), "a", nothing))
		w.failInTurn(http.MethodPut, servedSlowly(s, 8*time.Second))
		h := startWaiter(t.Context(), c, "a", lock.Lease(3*time.Second)).granted(t)
		fixture.Must(t, h.Check(t.Context()))
	})
}

// A write without a response is no outage if the client has seen the API server store another one meanwhile.
func TestAcquire_SlowWriteBesideOthers(t *testing.T) {
	for name, c := range map[string]struct {
		othersWrite bool
		want        error
	}{
		"saturated": {othersWrite: true, want: lock.ErrBusy},
		"silent":    {want: lockerr.ErrNoResponse},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			withPermits(s, 10)
			client, w := wiredClient(t, s)
			w.failIf(func(req *http.Request) network {
				return map[string]network{http.MethodPut: outages["silent"]}[req.Method]
			})
			result := background(func() error { return client.Do(t.Context(), "a", nothing, lock.Wait(4*time.Second)) })
			advance(time.Second)
			if c.othersWrite {
				s.Hold("a")
			}
			wantIs(t, client.TryDo(within(t, time.Second), "a", nothing), lock.ErrUnavailable) // it reads the lock
			wantIs(t, <-result, c.want)
			w.fail(nil)
		})
	}
}

// A new request with Wait outlasts an API server that first fails, and then has not loaded its RBAC rules yet.
func TestAcquire_WaitsForStartingServer(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.fail(respond(http.StatusServiceUnavailable, 0))
		request := startWaiter(t.Context(), c, "a", lock.Wait(time.Minute))
		w.fail(deniedByRBAC)
		advance(3 * time.Second)
		w.fail(nil)
		request.granted(t)
	})
}

// A request that can never be granted fails, instead of blocking its caller.
func TestAcquire_FailsInsteadOfBlocking(t *testing.T) {
	for name, c := range map[string]struct {
		lock    string
		opts    []lock.Option
		prepare func(*locktest.Server, *wire)
	}{
		"every request fails": {lock: "a", prepare: func(_ *locktest.Server, w *wire) {
			w.fail(respond(http.StatusInternalServerError, 0))
		}},
		"claims are forbidden": {lock: "a", prepare: func(s *locktest.Server, w *wire) {
			s.Hold("a")
			w.failMethod(http.MethodPost, respond(http.StatusForbidden, 0))
		}},
		"a policy denies every write": {lock: "a", opts: []lock.Option{lock.Shared()}, prepare: func(_ *locktest.Server, w *wire) {
			w.failMethod(http.MethodPut, deniedByPolicy)
		}},
		"the parent no longer allows keys": {lock: "b.2", prepare: func(s *locktest.Server, _ *wire) {
			s.Apply("b", v1alpha1.DistLockSpec{})
		}},
		"a write is rejected after one without a response": {lock: "a", prepare: func(_ *locktest.Server, w *wire) {
			w.failInTurn(http.MethodPut, func(req *http.Request) (*http.Response, error) {
				w.failMethod(http.MethodPut, respond(http.StatusBadRequest, 0))
				return outages["reset"](req)
			})
		}},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			client, w := wiredClient(t, s)
			fixture.Must(t, client.Do(t.Context(), "b.1", nothing))
			w.delay(100 * time.Millisecond)
			c.prepare(s, w)
			if startWaiter(t.Context(), client, c.lock, c.opts...).result(t) == nil {
				t.Error("the request was granted")
			}
		})
	}
}
