package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// blockedTurn waits for a lock that is never released, and is slow to cancel.
type blockedTurn struct{ contender }

func (blockedTurn) acquire(ctx context.Context) error {
	<-ctx.Done()
	time.Sleep(time.Minute) //nolint:forbidigo // virtual time
	return ctx.Err()
}

// A blocked lock fails the run instead of scoring zero.
func TestContention_BlockedLockFailsBenchmark(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		c := contest{from: time.Now(), until: time.Now().Add(time.Second)}
		if err := c.run(t.Context(), []contender{blockedTurn{}}); !errors.Is(err, errBlocked) {
			t.Errorf("got %v, want %v", err, errBlocked)
		}
		if c.longest != time.Second {
			t.Errorf("the longest wait is %s, want 1s without the cancellation", c.longest)
		}
	})
}
