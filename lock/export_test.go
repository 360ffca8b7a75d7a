package lock

import (
	"context"
	"sync"
	"time"
)

// Time in a synctest bubble starts in 2000. Counting from before that keeps readings of the
// monotonic clock positive, as they are in a real process.
func init() { began = began.Add(time.Until(time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC))) }

// Clock is what a Client under test reads instead of its clocks: theirs, and so much
// more or less. Safe for concurrent use.
type Clock struct {
	mu         sync.Mutex
	mono, wall time.Duration
	stopped    *instant // what it shows while it stands still
}

// WithClock has a Client read a Clock.
func WithClock(clock *Clock) ClientOption { return func(c *Client) { c.now = clock.read } }

func (c *Clock) read() instant {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped != nil {
		return *c.stopped
	}
	now := readClocks()
	return instant{mono: now.mono + c.mono, wall: now.wall.Add(c.wall)}
}

// Jump sets the two clocks forward, or back.
func (c *Clock) Jump(mono, wall time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mono += mono
	c.wall += wall
	if c.stopped != nil {
		c.stopped = &instant{mono: c.stopped.mono + mono, wall: c.stopped.wall.Add(wall)}
	}
}

// Stop has both clocks stand still.
func (c *Clock) Stop() {
	now := c.read()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = &now
}

// ClaimIsDue is the rule by which a request that waits looks for its claim.
var ClaimIsDue = claimIsDue

// Left is how long the holder may go on.
func (h *Hold) Left() time.Duration { return h.left(h.c.now()) }

// WaitForTurns is how many goroutines wait for a local turn.
func (c *Client) WaitForTurns() int {
	c.seats.mu.Lock()
	defer c.seats.mu.Unlock()
	n := 0
	for _, s := range c.seats.all {
		n += len(s.waiting)
	}
	return n
}

// AtLeast is for how long a majority of holds is valid.
var AtLeast = atLeast

// WhereToWait is where a request over clusters that answered so waits next, for a request that has waited
// before, or not.
func (q *Quorum) WhereToWait(ctx context.Context, waited bool, errs ...error) (int, error) {
	return (&quorumRequest{Quorum: q, waited: waited}).whereToWait(ctx, errs)
}

// ErrNoAnswer: the API server could not be asked.
var ErrNoAnswer = errNoAnswer
