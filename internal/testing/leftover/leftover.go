// Package leftover releases the holds that a test has left behind. Close would wait for their validity to pass, because
// it cannot know that no work is running under them.
package leftover

import (
	"context"
	"sync"

	"github.com/distlock-dev/distlock/lock"
)

// Holds has the unreleased holds of some clients. The zero value is ready, and is safe for concurrent use.
type Holds struct{ unreleased sync.Map }

// Track returns the option that adds a client's holds.
func (l *Holds) Track() lock.ClientOption {
	return lock.OnEvent(func(_ context.Context, e lock.Event) {
		if e.Kind == lock.EventAcquired {
			l.unreleased.Store(e.Hold, nil)
		}
		if e.Kind == lock.EventReleased {
			l.unreleased.Delete(e.Hold)
		}
	})
}

// Close releases the holds, and then closes a client, which retries and reports the releases that have failed.
func (l *Holds) Close(ctx context.Context, c *lock.Client) error {
	var releasing sync.WaitGroup
	for h := range l.unreleased.Range {
		l.unreleased.Delete(h)
		releasing.Go(func() { _ = h.(*lock.Hold).Release(ctx) })
	}
	releasing.Wait()
	return c.Close(ctx)
}
