package locktest_test

import (
	"context"
	"errors"
	"testing"
	"time"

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
