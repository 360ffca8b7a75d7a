package locktest_test

import (
	"context"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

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

// A holder can reenter its own hold during an outage.
func TestReentrant_DuringOutage(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := s.Client()
		fixture.Must(t, c.Do(t.Context(), "a", func(ctx context.Context, _ *lock.Hold) error {
			defer s.Outage()()
			return c.Do(ctx, "a", nothing, lock.Reentrant())
		}))
	})
}
