package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// A blocked lock fails the run instead of scoring zero.
func TestThroughput_BlockedLockFailsBenchmark(t *testing.T) {
	blocked := func(ctx context.Context) (func(context.Context) error, error) {
		<-ctx.Done()
		time.Sleep(time.Minute) //nolint:forbidigo // a slow cancellation, on virtual time
		return nil, ctx.Err()
	}
	virtualtime.Run(t, func(t *testing.T) {
		c := throughput{from: time.Now(), until: time.Now().Add(time.Second)}
		if err := c.run(t.Context(), []locker{blocked}); !errors.Is(err, errBlocked) {
			t.Errorf("got %v, want %v", err, errBlocked)
		}
		if c.longest != time.Second {
			t.Errorf("the longest wait is %s, want 1s without the cancellation", c.longest)
		}
	})
}
