package locktest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// Run-once work that has waited for a busy semaphore is recorded, and the next waiter does not repeat it.
func TestRunOnce_AfterWaitForBusyLock(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{Capacity: new(int32(10)), Remember: 5})
		readers := acquireEach(t, s.Client(), slices.Repeat([]string{"a"}, bystanders))
		first := background(func() error { return s.Client().Do(t.Context(), "a", nothing, lock.Once("invoice")) })
		synctest.Wait()
		second := startWaiter(t.Context(), s.Client(), "a", lock.Once("invoice"))
		wantNoErrors(t, concurrently(readers, func(h *lock.Hold) error { return h.Release(t.Context()) }))
		fixture.Must(t, <-first)
		wantIs(t, second.result(t), lock.ErrAlreadyDone)
	})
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

// Recorded work is skipped without a wait, during which the holder's record could replace its own.
func TestRunOnce_RecordedWhileLockIsHeld(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{Remember: 1})
		fixture.Must(t, s.Client().Do(t.Context(), "a", nothing, lock.Once("first")))
		h := s.Hold("a", lock.Once("second"))
		request := startWaiter(t.Context(), s.Client(), "a", lock.Once("first"))
		fixture.Must(t, h.Complete(t.Context()))
		wantIs(t, request.result(t), lock.ErrAlreadyDone)
	})
}

// A callback that has completed its work succeeds, even if later work replaces the record before it returns.
func TestRunOnce_RecordReplacedAfterComplete(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Apply("a", v1alpha1.DistLockSpec{Remember: 1})
		c := s.Client()
		fixture.Must(t, c.Do(t.Context(), "a", func(ctx context.Context, h *lock.Hold) error {
			fixture.Must(t, h.Complete(ctx))
			return c.Do(t.Context(), "a", nothing, lock.Once("second")) //nolint:contextcheck // ctx has ended with the hold
		}, lock.Once("first")))
	})
}
