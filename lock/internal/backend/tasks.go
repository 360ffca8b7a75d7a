package backend

import (
	"context"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/internal/retry"
)

// CleanupTimeout bounds background cleanup. What is left then expires with its lease.
const CleanupTimeout = 5 * time.Minute

// Go runs f in a goroutine that Close waits for.
func (b *Backend) Go(f func()) {
	b.tasks.add()
	go func() {
		defer b.tasks.done()
		f()
	}()
}

// Cleanup retries f in the background until it succeeds, is rejected, times out or lifetime ends. It
// then closes the returned channel.
func (b *Backend) Cleanup(lifetime context.Context, timeout time.Duration, f func(context.Context) error) <-chan struct{} {
	done := make(chan struct{})
	b.Go(func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(lifetime, timeout)
		defer cancel()
		for loop := retry.NewLoop(); ctx.Err() == nil; {
			err := f(ctx)
			if err == nil || loop.Permanent(err, b.Now().Mono) {
				return
			}
			retry.Sleep(ctx, loop.Delay(err))
		}
	})
	return done
}

// counter is like sync.WaitGroup, but its wait can time out and can race with add.
type counter struct {
	mu   sync.Mutex
	n    int
	idle chan struct{} // closed when n drops to zero
}

func (c *counter) add() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.n == 0 {
		c.idle = make(chan struct{})
	}
	c.n++
}

func (c *counter) done() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.n--
	if c.n == 0 {
		close(c.idle)
	}
}

// wait reports whether the count reached zero before ctx ended.
func (c *counter) wait(ctx context.Context) bool {
	c.mu.Lock()
	n, idle := c.n, c.idle
	c.mu.Unlock()
	return n == 0 || retry.Await(ctx, idle)
}
