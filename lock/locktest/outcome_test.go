package locktest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

func wantRecorded(t *testing.T, s *locktest.Server, want bool) {
	t.Helper()
	if got := slices.Contains(s.Status("a").Done, "work"); got != want || s.Held("a") {
		t.Errorf("recorded: %v, want %v; held: %v", got, want, s.Held("a"))
	}
}

// A callback that returns nil after its context has ended is reported as unrecorded, unless it called Complete during
// the hold.
func TestRunOnce_CallbackToldToStop(t *testing.T) {
	for _, by := range []string{"revocation", "caller", "Close", "expiry"} {
		for _, explicit := range []bool{false, true} {
			simulate(t, fmt.Sprint(by, "/Complete=", explicit), func(t *testing.T, s *locktest.Server) {
				s.Apply("a", v1alpha1.DistLockSpec{Remember: 1})
				c := s.Client()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				stop := map[string]func(){
					"revocation": func() { s.Revoke("a") }, "caller": cancel, "expiry": func() { s.Expire("a") },
					"Close": func() { background(func() error { return c.Close(t.Context()) }) },
				}[by]
				err := c.Do(ctx, "a", func(ctx context.Context, h *lock.Hold) error {
					stop()
					<-ctx.Done()
					if explicit {
						_ = h.Complete(ctx) // Do must report a failure too
					}
					return nil
				}, lock.Once("work"))
				recorded := explicit && by != "expiry"
				wantRecorded(t, s, recorded)
				if errors.Is(err, lock.ErrNotRecorded) == recorded {
					t.Errorf("Do returned %v", err)
				}
			})
		}
	}
}

// A release with a context that the release itself cancels is retried like any other, within its deadline.
func TestRelease_UsingHoldContext(t *testing.T) {
	for name, complete := range map[string]func(*testing.T, *lock.Client, func()) error{
		"of the hold": func(t *testing.T, c *lock.Client, throttle func()) error {
			h, err := c.Acquire(t.Context(), "a", lock.Once("work"))
			throttle()
			return errors.Join(err, h.Complete(h.Context()))
		},
		"of the callback": func(t *testing.T, c *lock.Client, throttle func()) error {
			return c.Do(t.Context(), "a", func(ctx context.Context, h *lock.Hold) error { throttle(); return h.Complete(ctx) }, lock.Once("work"))
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			s.Apply("a", v1alpha1.DistLockSpec{Remember: 1})
			c, w := wiredClient(t, s, lock.Sessions("sessions"))
			fixture.Must(t, complete(t, c, func() {
				advance(20 * time.Second) // long enough to join the session
				w.fail(respond(http.StatusTooManyRequests, 1))
				time.AfterFunc(1500*time.Millisecond, func() { w.fail(nil) })
			}))
			wantRecorded(t, s, true)
		})
	}
	simulate(t, "with a deadline", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s)
		h, err := c.Acquire(t.Context(), "a")
		fixture.Must(t, err)
		w.fail(outages["silent"])
		ctx, cancel := context.WithTimeout(h.Context(), 2*time.Second)
		defer cancel()
		began := time.Now()
		if err = h.Release(ctx); errors.Is(err, lock.ErrNotHeld) || time.Since(began) != 2500*time.Millisecond {
			t.Errorf("after %s: %v", time.Since(began), err)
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

// Releasing a hold that was lost reports that, even if the lock still stores it.
func TestRelease_ExpiredHoldStillInStatus(t *testing.T) {
	eachOutage(t, func(t *testing.T, s *locktest.Server, holder holder, board *switchboard) {
		h, err := holder.acquire(t.Context())
		fixture.Must(t, err)
		board.down.Store(true)
		<-h.Context().Done()
		board.down.Store(false)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
		advance(time.Second)
		if s.Held("a") {
			t.Error("the lock is still held")
		}
	})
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

// A candidate that has never led campaigns through an outage.
func TestLead_StandbyDuringOutage(t *testing.T) {
	simulate(t, "outage", func(t *testing.T, s *locktest.Server) {
		time.AfterFunc(time.Minute, s.Outage())
		fixture.Must(t, s.Client().Lead(t.Context(), "a", nothing))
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
