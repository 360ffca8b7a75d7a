package locktest_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// TryDo neither waits for a held lock nor calls its callback.
func TestTryDo_LockHeld(t *testing.T) {
	simulate(t, "held", func(t *testing.T, s *locktest.Server) {
		s.Hold("a")
		began := time.Now()
		err := s.Client().TryDo(t.Context(), "a", func(context.Context, *lock.Hold) error { return errors.New("called") }, lock.Wait(time.Hour))
		if _, held := errors.AsType[*lock.HeldError](err); !held || time.Since(began) > 0 {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}

// TryDo and DoAll cancel their callback on a revocation, keep their locks through Close until it returns,
// and release them after a panic.
func TestCallbackForms_KeepLockUntilCallbackReturns(t *testing.T) {
	type callback = func(context.Context, *lock.Hold) error
	for name, do := range map[string]func(context.Context, *lock.Client, callback) error{
		"TryDo": func(ctx context.Context, c *lock.Client, f callback) error { return c.TryDo(ctx, "b", f) },
		"DoAll": func(ctx context.Context, c *lock.Client, f callback) error {
			return c.DoAll(ctx, []string{"a", "b"}, f)
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c := s.Client()
			time.AfterFunc(time.Second, func() { s.Revoke("b") })
			wantIs(t, do(t.Context(), c, func(ctx context.Context, _ *lock.Hold) error { <-ctx.Done(); return nil }), lock.ErrRevoked)
			func() {
				defer func() { _ = recover() }()
				_ = do(t.Context(), c, func(context.Context, *lock.Hold) error { panic("bug") })
			}()
			if s.Held("a") || s.Held("b") {
				t.Fatal("a lock is held after a panic")
			}
			time.AfterFunc(time.Second, func() { _ = c.Close(t.Context()) })
			wantIs(t, do(t.Context(), c, func(ctx context.Context, _ *lock.Hold) error {
				<-ctx.Done()
				advance(time.Minute)
				if !s.Held("b") {
					t.Error("Close has released the lock under the callback")
				}
				return nil
			}), lock.ErrClosed)
		})
	}
}

// The callback sees a loss as soon as the hold does.
func TestDo_CallbackSeesLossImmediately(t *testing.T) {
	eachKind(t, func(t *testing.T, s *locktest.Server, h holder) {
		name := cmp.Or(map[string]string{"multi": "b.outer"}[h.kind], "a")
		wantIs(t, h.do(t.Context(), func(ctx context.Context) error {
			s.Revoke(name) //nolint:contextcheck // acts as an administrator
			wantIs(t, context.Cause(ctx), lock.ErrRevoked)
			return nil
		}), lock.ErrRevoked)
	})
}

// A candidate that has never led campaigns through an outage.
func TestLead_StandbyDuringOutage(t *testing.T) {
	simulate(t, "outage", func(t *testing.T, s *locktest.Server) {
		time.AfterFunc(time.Minute, s.Outage())
		fixture.Must(t, s.Client().Lead(t.Context(), "a", nothing))
	})
}

// An error from a lock that the callback acquires does not claim that the callback did not run.
func TestDo_CallbackFailsToAcquireAnotherLock(t *testing.T) {
	eachKind(t, func(t *testing.T, s *locktest.Server, h holder) {
		s.Hold("b.held")
		errOwn := errors.New("the callback's own error")
		for name, inner := range map[string]error{"b.held": lock.ErrHeld, "missing": lock.ErrNoLock, "in valid": lock.ErrInvalid} {
			err := h.do(t.Context(), func(ctx context.Context) error {
				return errors.Join(errOwn, h.clients[0].Do(ctx, name, nothing, lock.Wait(time.Second)))
			})
			if _, held := errors.AsType[*lock.HeldError](err); held || errors.Is(err, inner) || !errors.Is(err, errOwn) {
				t.Errorf("%s: got %v", name, err)
			}
			if callback, ok := errors.AsType[*lock.CallbackError](err); !ok || !errors.Is(callback.Err, inner) {
				t.Errorf("%s: the callback's error is not available from %v", name, err)
			}
			if h.kind == "multi" { // its callback keeps the locks
				break
			}
		}
	})
}

// Of simultaneous callers, only one runs, whether or not the key exists.
func TestTryDo_SimultaneousCallers(t *testing.T) {
	simulate(t, "three clients", func(t *testing.T, s *locktest.Server) {
		l := newSale(t, s, "mutex", 3)
		for _, key := range []string{"new", "existing"} {
			errs := concurrently(l.holders, func(h holder) error {
				return h.clients[0].TryDo(t.Context(), "a.key", func(context.Context, *lock.Hold) error { advance(saleWork); return nil })
			})
			if len(errs) != 2 {
				t.Fatalf("%d callers ran on the %s key", 3-len(errs), key)
			}
			for _, err := range errs {
				wantIs(t, err, lock.ErrHeld)
			}
			advance(5 * time.Second)
		}
	})
}

// A try-lock returns, even if it cannot learn whether it was granted.
func TestTryDo_NeverBlocks(t *testing.T) {
	simulate(t, "outage after a write", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.failInTurn(http.MethodPut, func(req *http.Request) (*http.Response, error) {
			w.fail(outages["reset"])
			return outages["reset"](req)
		})
		request := &waiter{done: background(func() error { return c.TryDo(t.Context(), "a", nothing) })}
		wantIs(t, request.result(t), lock.ErrUnavailable)
	})
	simulate(t, "each claim is deleted", func(t *testing.T, s *locktest.Server) {
		s.StopController()
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if req.Method == http.MethodPost {
				defer deleteClaim(t, s, claimIn(req).Name)
			}
			return next.RoundTrip(req)
		})
		request := &waiter{done: background(func() error { return c.TryDo(t.Context(), "a.1", nothing) })}
		wantIs(t, request.result(t), lock.ErrUnavailable)
	})
}

// A client that may not write the lock is told so, instead of working under a hold that it cannot renew or release.
func TestTryDo_WritesAreForbidden(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		w.failMethod(http.MethodPut, deniedByRBAC)
		if c.TryDo(t.Context(), "a", nothing) == nil {
			t.Error("the request was granted")
		}
	})
}

// Finished work is not reported as failed, because its caller would repeat it.
func TestDo_FinishedWorkSucceeds(t *testing.T) {
	simulate(t, "the connection breaks after the release was stored", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		broken := func(*http.Request) (*http.Response, error) {
			return nil, &net.OpError{Op: "read", Err: io.ErrClosedPipe}
		}
		w.failInTurn(http.MethodPut, nil, servedThen(s, broken))
		fixture.Must(t, c.Do(t.Context(), "a", nothing))
	})
	simulate(t, "its caller cancels at the end", func(t *testing.T, s *locktest.Server) {
		fixture.Must(t, s.Client().Do(canceledAfter(t, time.Second), "a", workFor(2*time.Second)))
	})
	simulate(t, "Complete without run-once work", func(t *testing.T, s *locktest.Server) {
		fixture.Must(t, s.Hold("a").Complete(t.Context()))
	})
}

// Lead warns that a Shared hold allows several leaders, except on a lock with slots, where an Exclusive one would take all slots.
func TestLead_SharedWarnsUnlessSlots(t *testing.T) {
	for name, c := range map[string]struct {
		spec  v1alpha1.DistLockSpec
		warns bool
	}{
		"semaphore": {spec: v1alpha1.DistLockSpec{Capacity: new(int32(2))}, warns: true},
		"slots":     {spec: v1alpha1.DistLockSpec{Slots: []string{"east", "west"}}, warns: false},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			s.Apply("a", c.spec)
			var logged strings.Builder
			client := s.Client(lock.Logger(slog.New(slog.NewTextHandler(&logged, nil))))
			fixture.Must(t, client.Lead(t.Context(), "a", nothing, lock.Shared()))
			if strings.Contains(logged.String(), "remove lock.Shared") != c.warns {
				t.Errorf("logged %q, want a warning: %t", logged.String(), c.warns)
			}
		})
	}
}
