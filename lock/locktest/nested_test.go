package locktest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/runsettings"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// wantNested fails unless err reports a nested request, and does not invite the caller to skip its work.
func wantNested(t *testing.T, err error) {
	t.Helper()
	_, held := errors.AsType[*lock.HeldError](err)
	if !errors.Is(err, lock.ErrNested) || errors.Is(err, lock.ErrHeld) || held {
		t.Errorf("got %v, want ErrNested and not ErrHeld", err)
	}
}

// A try-lock that only its own Job or callback blocks is an error. It is a skip if another holder or waiter is in its way.
func TestNested_TryLockSkipsOnlyForOthers(t *testing.T) {
	simulate(t, "its Job's hold", func(t *testing.T, s *locktest.Server) {
		wantNested(t, s.Client().TryDo(t.Context(), "a", nothing, under("a", s.Hold("a").Token())))
	})
	simulate(t, "its callback's hold", func(t *testing.T, s *locktest.Server) {
		wantNested(t, s.Client().TryDo(s.Hold("a").Context(), "a", nothing))
	})
	simulate(t, "another holder has the other permit", func(t *testing.T, s *locktest.Server) {
		withPermits(s, 2)
		s.Hold("a")
		wantIs(t, s.Client().TryDo(t.Context(), "a", nothing, under("a", s.Hold("a").Token())), lock.ErrHeld)
	})
	simulate(t, "a writer is waiting", func(t *testing.T, s *locktest.Server) {
		withPermits(s, 2)
		job := s.Hold("a")
		startWaiter(t.Context(), s.Client(), "a", lock.Exclusive())
		wantIs(t, s.Client().TryDo(t.Context(), "a", nothing, under("a", job.Token())), lock.ErrHeld)
	})
}

// A nested acquisition fails immediately, or shares the enclosing hold if it is reentrant.
func TestNested_FailsOrReenters(t *testing.T) {
	eachKind(t, func(t *testing.T, s *locktest.Server, h holder) {
		outer, err := h.acquire(t.Context())
		fixture.Must(t, err)
		_, err = h.acquire(outer.Context(), lock.Wait(time.Hour))
		wantNested(t, err)
		wantIs(t, s.Client().Do(outer.Context(), "a", nothing, lock.Wait(time.Hour)), lock.ErrNested)
		inner, err := h.acquire(outer.Context(), lock.Reentrant())
		fixture.Must(t, err)
		fixture.Must(t, inner.Release(t.Context()))
		if inner.Token() != outer.Token() || outer.Check(t.Context()) != nil {
			t.Errorf("tokens %d and %d; outer hold: %v", inner.Token(), outer.Token(), outer.Check(t.Context()))
		}
		inner, err = h.acquire(outer.Context(), lock.Reentrant())
		fixture.Must(t, err)
		fixture.Must(t, outer.Release(t.Context()))
		wantIs(t, context.Cause(inner.Context()), lock.ErrLost)
		fixture.Must(t, h.cycle(context.WithoutCancel(outer.Context()))) // an ended hold encloses nothing
	})
}

// A nested request waits if it can be granted.
func TestNested_WaitsUnlessBlockedByOwnHold(t *testing.T) {
	simulate(t, "semaphore", func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{Capacity: new(int32(2))})
		c, ctx, other := s.Client(), s.Hold("a").Context(), s.Hold("a")
		time.AfterFunc(time.Minute, func() { _ = other.Release(t.Context()) })
		fixture.Must(t, c.Do(ctx, "a", nothing))
		for _, stronger := range []lock.Option{lock.Permits(2), lock.Exclusive()} {
			wantIs(t, c.Do(ctx, "a", nothing, stronger, lock.Reentrant(), lock.Wait(time.Hour)), lock.ErrNested)
		}
	})
	simulate(t, "but not behind a blocked writer", func(t *testing.T, s *locktest.Server) {
		c, ctx := s.Client(), s.Hold("a", lock.Shared()).Context()
		background(func() error { return c.Do(t.Context(), "a", nothing) })
		synctest.Wait()
		wantIs(t, c.Do(ctx, "a", nothing, lock.Shared(), lock.Wait(time.Hour)), lock.ErrNested)
		fixture.Must(t, c.Do(ctx, "a", nothing, lock.Shared(), lock.Reentrant()))
	})
}

// The error advises Reentrant only to a request that lacks it. One that has it learns what its enclosing hold lacks.
func TestNested_AdviceOnReentrant(t *testing.T) {
	simulate(t, "a reader requests a write lock", func(t *testing.T, s *locktest.Server) {
		const addOption, widenHold = "add lock.Reentrant", "request all of those in the enclosing"
		c := s.Client()
		ctx := s.Hold("a", lock.Shared()).Context()
		plain := c.Do(ctx, "a", nothing)
		wantNested(t, plain)
		if !strings.Contains(plain.Error(), addOption) {
			t.Errorf("a plain request got %q", plain)
		}
		reentrant := c.Do(ctx, "a", nothing, lock.Reentrant())
		wantNested(t, reentrant)
		if strings.Contains(reentrant.Error(), addOption) || !strings.Contains(reentrant.Error(), widenHold) {
			t.Errorf("a reentrant request got %q", reentrant)
		}
	})
}

// A follow-up from a callback's context is refused while the hold lasts, and its error says when to start it. Started
// then, it gets its own hold. A process under a Job has no callback, so it gets no such advice.
func TestNested_FollowUpGoroutine(t *testing.T) {
	const advice = "start it after Do has returned"
	t.Setenv(v1alpha1.LockNameEnv, "job")
	t.Setenv(v1alpha1.TokenEnv, "1")
	virtualtime.Run(t, func(t *testing.T) {
		s := locktest.New(t, "job", "a")
		s.Hold("job")
		c := s.Client()
		var followUp func() error
		fixture.Must(t, c.Do(t.Context(), "a", func(ctx context.Context, _ *lock.Hold) error {
			followUp = func() error { return c.Do(context.WithoutCancel(ctx), "a", nothing, lock.Wait(time.Hour)) }
			err := followUp()
			wantNested(t, err)
			if !strings.Contains(err.Error(), advice) {
				t.Errorf("the follow-up got %q", err)
			}
			return nil
		}))
		fixture.Must(t, followUp())
		err := c.Do(t.Context(), "job", nothing, lock.Wait(time.Hour))
		wantIs(t, err, lock.ErrNested)
		if strings.Contains(err.Error(), advice) {
			t.Errorf("a process under a Job got %q", err)
		}
	})
}

// The environment encloses a process only while its hold lasts.
func TestNested_EnvironmentOnlyWhileHeld(t *testing.T) {
	t.Setenv(v1alpha1.LockNameEnv, "b,default/a")
	t.Setenv(v1alpha1.TokenEnv, "1")
	virtualtime.Run(t, func(t *testing.T) {
		s := locktest.New(t, "a")
		job, c := s.Hold("a"), s.Client()
		wantIs(t, c.Do(t.Context(), "a", nothing, lock.Wait(time.Hour)), lock.ErrNested)
		h, err := c.Acquire(t.Context(), "a", lock.Reentrant())
		fixture.Must(t, err)
		advance(time.Minute)
		if h.Token() != job.Token() || h.Context().Err() != nil {
			t.Errorf("token %d: %v", h.Token(), context.Cause(h.Context()))
		}
		fixture.Must(t, job.Release(t.Context()))
		s.Hold("a")
		advance(5 * time.Second)
		wantIs(t, context.Cause(h.Context()), lock.ErrLost)
		wantIs(t, c.Do(t.Context(), "a", nothing, lock.Reentrant(), lock.Wait(time.Second)), lock.ErrHeld, context.DeadlineExceeded)
	})
}

// under returns the option for a request from a process that runs under a hold of a lock, such as that of its Job.
func under(name string, token int64) lock.Option {
	return runsettings.Option[lock.Option](runsettings.Settings{Enclosing: enclosing.Holds{}.With(name, token, "")})
}

// A nested request that another holder's release can serve is not mistaken for a deadlock.
func TestNested_NoFalseDeadlock(t *testing.T) {
	for name, start := range map[string]func(*testing.T, *locktest.Server, *lock.Hold) *waiter{
		"a writer queues behind it": func(t *testing.T, s *locktest.Server, own *lock.Hold) *waiter {
			nested := startWaiter(own.Context(), s.Client(), "a")
			startWaiter(t.Context(), s.Client(), "a", lock.Exclusive())
			return nested
		},
		"it overtakes a writer": func(t *testing.T, s *locktest.Server, own *lock.Hold) *waiter {
			startWaiter(t.Context(), s.Client(), "a", lock.Exclusive())
			return startWaiter(own.Context(), s.Client(), "a", lock.Ahead(time.Minute))
		},
		"it has reentered its Job's hold": func(t *testing.T, s *locktest.Server, own *lock.Hold) *waiter {
			c := s.Client()
			inner := startWaiter(t.Context(), c, "a", under("a", own.Token()), lock.Reentrant()).granted(t)
			return startWaiter(inner.Context(), c, "a", under("a", own.Token()))
		},
		"its Job's hold has ended": func(t *testing.T, s *locktest.Server, own *lock.Hold) *waiter {
			fixture.Must(t, own.Release(t.Context()))
			return startWaiter(t.Context(), s.Client(), "a", under("a", own.Token()), lock.Exclusive())
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			withPermits(s, 2)
			other := s.Hold("a")
			nested := start(t, s, s.Hold("a"))
			advance(10 * time.Second)
			fixture.Must(t, other.Release(t.Context()))
			nested.granted(t)
		})
	}
}

// A hold encloses only requests for the same lock in the same cluster. Others get their own hold.
func TestNested_OtherLock(t *testing.T) {
	eachKind(t, func(t *testing.T, s *locktest.Server, h holder) {
		elsewhere := newHolder(t, h.kind, locktest.New(t, "a", "b", "sessions"), (*locktest.Server).Client)
		outer, err := elsewhere.acquire(t.Context())
		fixture.Must(t, err)
		inner, err := h.acquire(outer.Context(), lock.Reentrant())
		fixture.Must(t, err)
		advance(time.Second)
		if !s.Held("a") {
			t.Error("the lock in the other cluster is not held")
		}
		var other *waiter
		if h.quorum != nil {
			other = startWaiter(inner.Context(), h.quorum, "a.1", lock.Reentrant())
		} else {
			other = startWaiter(inner.Context(), h.clients[0], "a.1", lock.Reentrant(), lock.LocalTurns(time.Second))
		}
		other.granted(t)
		if !s.Held("a.1") {
			t.Error("the other lock is not held")
		}
	})
}

// A client that has not seen the enclosing hold yet still recognizes it.
func TestNested_HoldOfAnotherClient(t *testing.T) {
	for name, hasSeenLock := range map[string]bool{"unknown lock": false, "outdated lock": true} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c := s.Client()
			if hasSeenLock {
				fixture.Must(t, c.Do(t.Context(), "a", nothing))
			}
			outer := s.Hold("a")
			wantIs(t, c.Do(outer.Context(), "a", nothing, lock.LocalTurns(time.Second), lock.Wait(time.Minute)), lock.ErrNested)
			fixture.Must(t, c.Do(outer.Context(), "a", nothing, lock.Reentrant(), lock.Wait(time.Minute)))
		})
	}
}

// grantAgain ends the hold of the lock a, and grants the lock to the same owner with the next token.
func grantAgain(t *testing.T, s *locktest.Server) {
	t.Helper()
	again := s.Status("a").Holders[0]
	again.FencingToken++
	editStatus(t, s, func(status *v1alpha1.DistLockStatus) { status.Holders = nil })
	editStatus(t, s, func(status *v1alpha1.DistLockStatus) {
		status.Holders = []v1alpha1.Hold{again}
		status.FencingToken = again.FencingToken
	})
}
