package integration_test

import (
	"net/http"
	"strings"
	"sync"
	"time"
)

// hideFromCache makes a controller's caches omit some objects, as if the watch had not delivered them yet. hidden maps
// each resource to their names. Live reads still find them.
func hideFromCache(hidden map[string]string) func(*settings) {
	return func(s *settings) { s.hidden = hidden }
}

// withoutHidden changes a LIST or WATCH so that it doesn't return the hidden objects.
func (n *network) withoutHidden(req *http.Request) *http.Request {
	name := n.hidden[req.URL.Path[strings.LastIndex(req.URL.Path, "/")+1:]]
	if name == "" || req.Method != http.MethodGet {
		return req
	}
	req = req.Clone(req.Context())
	query := req.URL.Query()
	selector := "metadata.name!=" + name
	if more := query.Get("fieldSelector"); more != "" {
		selector += "," + more
	}
	query.Set("fieldSelector", selector)
	req.URL.RawQuery = query.Encode()
	return req
}

// steppedClock is a clock that a test advances. Its wall time and monotonic time advance together.
type steppedClock struct {
	mu      sync.Mutex
	ahead   time.Duration
	stopped time.Time // the frozen time; zero while the clock runs
}

func (c *steppedClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.stopped.IsZero() {
		c.stopped = c.stopped.Add(1) // event names depend on the time, and must be unique
		return c.stopped
	}
	return time.Now().Add(c.ahead)
}

func (c *steppedClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

func (c *steppedClock) step(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead += d
}

// stop freezes the clock until unfreeze is called, so that no lease or pause expires during a slow test setup.
func (c *steppedClock) stop() {
	now := c.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = now
}

func (c *steppedClock) unfreeze() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead, c.stopped = time.Until(c.stopped), time.Time{}
}

func withClock(c *steppedClock) func(*settings) { return func(s *settings) { s.clock = c } }

// stoppedClock returns a clock that is frozen until unfreeze is called.
func stoppedClock() *steppedClock {
	c := &steppedClock{}
	c.stop()
	return c
}
