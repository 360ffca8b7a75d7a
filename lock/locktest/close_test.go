package locktest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// slowToStop runs a callback that needs several leases to return after it is canceled.
func slowToStop(t *testing.T, h holder) <-chan error {
	result := background(func() error {
		return h.do(t.Context(), func(ctx context.Context) error {
			<-ctx.Done()
			wantIs(t, context.Cause(ctx), lock.ErrClosed)
			advance(time.Minute)
			return nil
		})
	})
	advance(20 * time.Second) // long enough to join a session
	return result
}

// Close keeps the lock until the callback returns.
func TestClose_WaitsForCallback(t *testing.T) {
	eachKind(t, func(t *testing.T, s *locktest.Server, h holder) {
		did := slowToStop(t, h)
		closed := background(func() error { return h.clients[0].Close(t.Context()) })
		advance(59 * time.Second)
		if !s.Held("a") || len(closed) > 0 {
			t.Error("Close did not wait for the callback")
		}
		fixture.Must(t, <-closed)
		if err := <-did; !errors.Is(err, lock.ErrClosed) || errors.Is(err, lock.ErrLost) || s.Held("a") {
			t.Errorf("Do returned %v; status %+v", err, s.Status("a"))
		}
	})
}

// Close lets the lease expire if the callback outlasts its context.
func TestClose_CallbackOutlastsContext(t *testing.T) {
	eachKind(t, func(t *testing.T, s *locktest.Server, h holder) {
		did := slowToStop(t, h)
		unrelated, err := h.clients[0].Acquire(t.Context(), "b.unrelated")
		fixture.Must(t, err)
		context.AfterFunc(unrelated.Context(), func() { _ = unrelated.Release(t.Context()) })
		wantIs(t, h.clients[0].Close(within(t, time.Second)), context.DeadlineExceeded)
		advance(5 * time.Second)
		if !s.Held("a") || s.Held("b.unrelated") {
			t.Errorf("held: callback's lock %v, unrelated lock %v", s.Held("a"), s.Held("b.unrelated"))
		}
		advance(15 * time.Second)
		if s.Held("a") {
			t.Error("the lease did not expire")
		}
		wantIs(t, <-did, lock.ErrClosed, lock.ErrLost)
	})
}

// A revocation stops every renewal and freezes the deadline.
func TestRevoke_StopsAllRenewals(t *testing.T) {
	eachKind(t, func(t *testing.T, s *locktest.Server, holder holder) {
		h, err := holder.acquire(t.Context())
		fixture.Must(t, err)
		advance(21 * time.Second)
		if bound := protocol.InSession(s.Status("a").Holders[0]); bound != (holder.kind == "session") {
			t.Errorf("in a session: %v", bound)
		}
		s.Revoke("a")
		wantIs(t, context.Cause(h.Context()), lock.ErrRevoked)
		deadline := h.ValidUntil()
		advance(time.Until(deadline))
		if !s.Held("a") {
			t.Error("the lock was free before the deadline")
		}
		advance(10 * time.Second)
		if !h.ValidUntil().Equal(deadline) || s.Held("a") || s.Held("b") {
			t.Errorf("the deadline moved by %s; held: %v, %v", h.ValidUntil().Sub(deadline), s.Held("a"), s.Held("b"))
		}
	})
}

// Hooks and the logger see waits, failed renewals and losses.
func TestHooks_WaitsFailuresAndLosses(t *testing.T) {
	simulate(t, "partition", func(t *testing.T, s *locktest.Server) {
		var logged bytes.Buffer
		events := make(chan lock.Event, 1000)
		c := s.Client(lock.Logger(slog.New(slog.NewTextHandler(&logged, nil))),
			lock.OnEvent(func(context.Context, lock.Event) { panic("bug") }), lock.OnEvent(func(_ context.Context, e lock.Event) { events <- e }))
		other := s.Hold("a")
		time.AfterFunc(time.Minute, func() { _ = other.Release(t.Context()) })
		wantIs(t, c.Do(t.Context(), "a", func(ctx context.Context, _ *lock.Hold) error {
			defer s.Partition(c)()
			<-ctx.Done()
			return nil
		}), lock.ErrLost)
		fixture.Must(t, c.Close(t.Context()))
		close(events)
		var got []string
		for e := range events {
			if text := fmt.Sprint(e.Kind, " ", e.Duration.Truncate(time.Minute)); !slices.Contains(got, text) {
				got = append(got, text)
			}
		}
		if want := []string{"waiting 0s", "acquired 1m0s", "renewal_failed 0s", "lost 0s"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		for _, want := range []string{`INFO msg="Waiting`, `WARN msg="Failed to renew`, `ERROR msg="Lost lock"`, "panic=bug"} {
			if !strings.Contains(logged.String(), want) {
				t.Errorf("the log lacks %s", want)
			}
		}
	})
}

// Close cancels the context of each hold that a callback has acquired, so a callback that works under it returns.
func TestClose_InterruptsHoldsOfCallback(t *testing.T) {
	for name, locks := range map[string][]string{"single": {"b"}, "multi-lock": {"b", "b.1"}, "reentered": {"a"}} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c := s.Client()
			did := background(func() error {
				return c.Do(t.Context(), "a", func(ctx context.Context, _ *lock.Hold) error {
					inner, err := c.AcquireAll(ctx, locks, lock.Reentrant())
					if err == nil {
						<-inner.Context().Done()
						wantIs(t, causeOf(inner), lock.ErrClosed) //nolint:contextcheck // the hold's context is only inspected
					}
					return err
				})
			})
			advance(time.Second)
			fixture.Must(t, c.Close(within(t, time.Minute)))
			wantIs(t, <-did, lock.ErrClosed)
		})
	}
}

// Close tells the holder of a hold from Acquire to stop, and keeps the lock until that holder has released it.
func TestClose_WaitsForRelease(t *testing.T) {
	for name, revoked := range map[string]bool{"held": false, "revoked": true} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, func(t *testing.T, s *locktest.Server, holder holder) {
				h, err := holder.acquire(t.Context())
				fixture.Must(t, err)
				advance(21 * time.Second) // long enough to join a session
				cause := lock.ErrClosed
				if revoked {
					s.Revoke("a")
					cause = lock.ErrRevoked
				}
				closed := background(func() error { return holder.clients[0].Close(t.Context()) })
				advance(2 * time.Second)
				wantIs(t, context.Cause(h.Context()), cause)
				if !s.Held("a") || len(closed) > 0 {
					t.Error("Close did not wait for the holder")
				}
				released := time.Now()
				if err := h.Release(t.Context()); !errors.Is(err, lock.ErrRevoked) { // which a quorum reports
					fixture.Must(t, err)
				}
				fixture.Must(t, <-closed)
				if s.Held("a") || time.Since(released) > time.Second {
					t.Errorf("Close returned %s after the release; status %+v", time.Since(released), s.Status("a"))
				}
			})
		})
	}
}

// Close frees a hold that nobody releases when its validity has passed, and no renewal promises the holder more time.
func TestClose_ReleasesAfterValidity(t *testing.T) {
	eachKind(t, func(t *testing.T, s *locktest.Server, holder holder) {
		h, err := holder.acquire(t.Context())
		fixture.Must(t, err)
		advance(21 * time.Second)
		promised := h.ValidUntil()
		closed := background(func() error { return holder.clients[0].Close(t.Context()) })
		advance(time.Until(promised) - time.Millisecond)
		if !s.Held("a") || h.ValidUntil().After(promised) {
			t.Errorf("held: %v; the validity has moved by %s", s.Held("a"), h.ValidUntil().Sub(promised))
		}
		fixture.Must(t, <-closed)
		if s.Held("a") || time.Since(promised) > time.Second {
			t.Errorf("Close returned %s after the validity; status %+v", time.Since(promised), s.Status("a"))
		}
	})
}

// Close lets a hold from Acquire expire if its context ends before the holder has released it.
func TestClose_HolderOutlastsContext(t *testing.T) {
	eachKind(t, func(t *testing.T, s *locktest.Server, holder holder) {
		h, err := holder.acquire(t.Context())
		fixture.Must(t, err)
		advance(21 * time.Second)
		promised := h.ValidUntil()
		wantIs(t, holder.clients[0].Close(within(t, time.Second)), context.DeadlineExceeded)
		advance(time.Until(promised))
		if !s.Held("a") {
			t.Error("the lock was free before the holder had to stop")
		}
		advance(15 * time.Second)
		if s.Held("a") {
			t.Error("the lease did not expire")
		}
	})
}

// Close keeps a turn that a callback has acquired until the callback returns, even beyond the turn's validity.
func TestClose_WaitsForTurnOfCallback(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		did := background(func() error {
			return c.Do(t.Context(), "a", func(ctx context.Context, _ *lock.Hold) error {
				turn, err := c.Acquire(ctx, "b", lock.LocalTurns(time.Second))
				if err != nil {
					return err
				}
				<-turn.Context().Done()
				advance(time.Minute)
				if !s.Held("b") {
					t.Error("the turn's lock was free while the callback was running")
				}
				return turn.Release(ctx)
			})
		})
		advance(time.Second)
		fixture.Must(t, c.Close(within(t, time.Hour)))
		wantIs(t, <-did, lock.ErrClosed)
		if s.Held("b") {
			t.Error("the turn's lock is still held")
		}
	})
}

// Close lets a hold that a running callback has acquired expire, even if the validity that it had at the call has passed.
func TestClose_HoldOfCallbackOutlastsContext(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		did := background(func() error {
			return c.Do(t.Context(), "a", func(ctx context.Context, _ *lock.Hold) error {
				_, err := c.Acquire(ctx, "b")
				advance(2 * time.Minute)
				return err
			})
		})
		advance(time.Second)
		wantIs(t, c.Close(within(t, time.Minute)), context.DeadlineExceeded)
		advance(5 * time.Second)
		if !s.Held("b") {
			t.Error("Close released the lock while the callback was running")
		}
		advance(15 * time.Second)
		if s.Held("b") {
			t.Error("the lease did not expire")
		}
		wantIs(t, <-did, lock.ErrClosed)
	})
}

// Close ends a session whose holds are released, so that its heartbeat does not remain until its lease expires.
func TestClose_ReleasesHeartbeat(t *testing.T) {
	simulate(t, "session", func(t *testing.T, s *locktest.Server) {
		c := s.Client(lock.Sessions("sessions"))
		h, err := c.Acquire(t.Context(), "a")
		fixture.Must(t, err)
		advance(21 * time.Second)
		stored := s.Status("a").Holders[0]
		if !protocol.InSession(stored) || !s.Held(stored.Ref.Name) {
			t.Fatalf("the hold has not joined a session: %+v", stored)
		}
		fixture.Must(t, h.Release(t.Context()))
		fixture.Must(t, c.Close(t.Context()))
		if s.Held(stored.Ref.Name) {
			t.Error("the heartbeat is still held")
		}
	})
}

func canceledContext(t *testing.T) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	return ctx
}

// With a context that a signal has canceled, Close waits for a callback that stops in time, and releases its lock at once.
func TestClose_CanceledContextWaitsForCallback(t *testing.T) {
	eachKind(t, func(t *testing.T, s *locktest.Server, h holder) {
		did := background(func() error {
			return h.do(t.Context(), func(ctx context.Context) error {
				<-ctx.Done()
				advance(3 * time.Second)
				if !s.Held("a") {
					t.Error("the lock was free while the callback was running")
				}
				return nil
			})
		})
		advance(21 * time.Second) // long enough to join a session
		fixture.Must(t, h.clients[0].Close(canceledContext(t)))
		if s.Held("a") {
			t.Error("the lock is still held")
		}
		wantIs(t, <-did, lock.ErrClosed)
	})
}

// A callback that hangs delays Close only for its hold's validity, and not at all if the context is past its deadline. Its
// hold is left to expire.
func TestClose_EndedContextLimitsWait(t *testing.T) {
	for name, c := range map[string]struct {
		ended       func(*testing.T) context.Context
		least, most time.Duration
	}{
		"canceled":          {ended: canceledContext, least: 5 * time.Second, most: 15 * time.Second},
		"past its deadline": {ended: func(t *testing.T) context.Context { return within(t, 0) }, most: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, func(t *testing.T, s *locktest.Server, h holder) {
				did := slowToStop(t, h)
				ctx, began := c.ended(t), time.Now()
				wantIs(t, h.clients[0].Close(ctx), ctx.Err())
				if took := time.Since(began); took < c.least || took > c.most || !s.Held("a") {
					t.Errorf("Close took %s; held: %t", took, s.Held("a"))
				}
				wantIs(t, <-did, lock.ErrClosed, lock.ErrLost)
			})
		})
	}
}

// With a canceled context, Close frees the holds that nobody releases when their validity has passed. It logs that wait
// once, and logs nothing about a holder that releases promptly.
func TestClose_CanceledContextWithUnreleasedHolds(t *testing.T) {
	for name, c := range map[string]struct {
		releases bool
		logs     int
	}{"unreleased": {logs: 1}, "released": {releases: true}} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			var logged bytes.Buffer
			client := s.Client(lock.Logger(slog.New(slog.NewTextHandler(&logged, nil))))
			var promised time.Time
			for _, h := range acquireEach(t, client, []string{"a", "b"}) {
				promised = h.ValidUntil()
				if c.releases {
					context.AfterFunc(h.Context(), func() { _ = h.Release(t.Context()) })
				}
			}
			fixture.Must(t, client.Close(canceledContext(t)))
			if early := time.Now().Before(promised); early != c.releases || s.Held("a") || s.Held("b") {
				t.Errorf("Close returned %s after the validity; held: %t, %t", time.Since(promised), s.Held("a"), s.Held("b"))
			}
			synctest.Wait() // a timer has written the log
			if got := strings.Count(logged.String(), "Close is waiting"); got != c.logs {
				t.Errorf("logged %q", &logged)
			}
		})
	}
}
