package lock

import (
	"sync"
	"time"

	"github.com/distlock-dev/distlock/lock/internal/acquire"
	"github.com/distlock-dev/distlock/lock/internal/clock"
)

// Clock is the system clock with adjustable offsets. It is safe for concurrent use.
type Clock struct {
	mu         sync.Mutex
	mono, wall time.Duration
	stopped    *clock.Instant // the reading while the clock is stopped
}

// WithClock makes a Client read a Clock.
func WithClock(fake *Clock) ClientOption { return func(c *Client) { c.config.Now = fake.read } }

func (c *Clock) read() clock.Instant {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped != nil {
		return *c.stopped
	}
	now := clock.Now()
	return clock.Instant{Mono: now.Mono + c.mono, Wall: now.Wall.Add(c.wall)}
}

// Jump sets the two clocks forward, or back.
func (c *Clock) Jump(mono, wall time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mono += mono
	c.wall += wall
	if c.stopped != nil {
		c.stopped = &clock.Instant{Mono: c.stopped.Mono + mono, Wall: c.stopped.Wall.Add(wall)}
	}
}

// Stop freezes both clocks.
func (c *Clock) Stop() {
	now := c.read()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = &now
}

// Resume undoes Stop.
func (c *Clock) Resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = nil
}

// ClaimIsDue decides when a waiting request reads its claim.
var ClaimIsDue = acquire.ClaimCheckDue

// Left returns how long the holder may keep working.
func (h *Hold) Left() time.Duration { return h.hold.Remaining() }

// WaitForTurns returns the number of goroutines waiting for a local turn.
func (c *Client) WaitForTurns() int { return c.turns.Waiting() }
