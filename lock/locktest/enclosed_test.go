package locktest_test

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/enclosing"
	"github.com/distlock-dev/distlock/internal/runsettings"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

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

// A request does not reenter a hold that gives it less than it has asked for.
func TestReentrant_InsufficientHold(t *testing.T) {
	for name, request := range map[string]func(*testing.T, *locktest.Server) error{
		"the Job's hold is Shared": func(t *testing.T, s *locktest.Server) error {
			ofJob := under("a", s.Hold("a", lock.Shared()).Token())
			return s.Client().TryDo(t.Context(), "a", nothing, ofJob, lock.Reentrant())
		},
		"the Job's hold is revoked": func(t *testing.T, s *locktest.Server) error {
			ofJob := under("a", s.Hold("a").Token())
			s.Revoke("a")
			return s.Client().TryDo(t.Context(), "a", nothing, ofJob, lock.Reentrant())
		},
		"a quorum has a greater token than its hold": func(t *testing.T, s *locktest.Server) error {
			s.Hold("a")
			editStatus(t, s, func(status *v1alpha1.DistLockStatus) { status.FencingToken = 1000 })
			return s.Client().Do(t.Context(), "a", nothing, under("a", 1000), lock.Reentrant(), lock.Wait(time.Minute))
		},
		"two holds have different tokens": func(t *testing.T, s *locktest.Server) error {
			s.Apply("b", v1alpha1.DistLockSpec{MinFencingToken: 1000})
			c := s.Client()
			a := startWaiter(t.Context(), c, "a").granted(t)
			b := startWaiter(a.Context(), c, "b").granted(t)
			return c.DoAll(b.Context(), []string{"a", "b"}, nothing, lock.Reentrant(), lock.Wait(time.Minute))
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) { wantIs(t, request(t, s), lock.ErrNested) })
	}
}

// A process whose environment names a key that has since been deleted acquires that key again.
func TestReentrant_DeletedKey(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		fixture.Must(t, s.Client().Do(t.Context(), "a.1", nothing, under("a.1", 1), lock.Reentrant()))
	})
}

// A reentered hold has the slot of its own lock and its own holder.
func TestReentrant_Slot(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{Slots: []string{"red"}})
		s.Apply("b", v1alpha1.DistLockSpec{Slots: []string{"small", "large"}})
		s.Hold("b")
		c := s.Client()
		outer, err := c.AcquireAll(t.Context(), []string{"a", "b"})
		fixture.Must(t, err)
		inCallback, err := c.Acquire(outer.Context(), "b", lock.Reentrant())
		fixture.Must(t, err)
		inChild, err := c.Acquire(t.Context(), "b", under("b", outer.Token()), lock.Reentrant())
		fixture.Must(t, err)
		for name, inner := range map[string]*lock.Hold{"callback": inCallback, "child process": inChild} {
			if inner.Slot() != "large" {
				t.Errorf("the %s has the slot %q, want large", name, inner.Slot())
			}
		}
	})
}

// An inherited hold lasts exactly as long as the stored hold that it has reentered.
func TestInherited_EndsWithItsHold(t *testing.T) {
	simulate(t, "the lock is deleted", func(t *testing.T, s *locktest.Server) {
		inner := startWaiter(t.Context(), s.Client(), "a", under("a", s.Hold("a").Token()), lock.Reentrant()).granted(t)
		fixture.Must(t, inner.Check(t.Context()))
		s.Delete("a")
		wantIs(t, inner.Check(t.Context()), lock.ErrLost)
	})
	simulate(t, "its Job is granted the lock again", func(t *testing.T, s *locktest.Server) {
		inner := startWaiter(t.Context(), s.Client(), "a", under("a", s.Hold("a").Token()), lock.Reentrant()).granted(t)
		grantAgain(t, s)
		wantIs(t, inner.Check(t.Context()), lock.ErrLost)
	})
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

// A later grant to the same owner does not continue a hold, because others can have held the lock in between.
func TestCheck_OwnerGrantedAgain(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		grantAgain(t, s)
		wantIs(t, h.Check(t.Context()), lock.ErrLost)
	})
}
