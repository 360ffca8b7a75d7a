package inspect

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/retry"
)

// conflictTimeout is how long a change to a lock is retried.
const conflictTimeout = 30 * time.Second

// RetryConflicts repeats an attempt to read and write a lock until it does not conflict (rule: one way to write). It
// returns the conflict after conflictTimeout, or when ctx ends. The delay does not grow, because on a busy lock each
// attempt has the same small chance.
func RetryConflicts(ctx context.Context, attempt func() error) error {
	began := time.Now()
	for {
		err := attempt()
		if !apierrors.IsConflict(err) {
			return err
		}
		retry.Sleep(ctx, wait.Jitter(retry.Backoff().Duration, 1))
		if elapsed := time.Since(began); elapsed >= conflictTimeout || ctx.Err() != nil {
			return fmt.Errorf("the lock is busy, and other writes came first for %s: try again, or from closer to the API server: %w", elapsed.Round(time.Second), err)
		}
	}
}
