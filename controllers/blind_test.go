package controllers_test

import (
	"net/http"
	"strings"
	"sync"
	"time"
)

// hideFromCache makes a controller whose caches lack some objects, as if these had not arrived
// yet. hidden has their names, by resource. The controller can still read them by name.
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

// steppedClock is a clock that a test sets ahead. Its wall clock and its monotonic clock
// jump together.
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

// stop lets no time pass for the controller until goOn is called. So no lease and no pause ends
// before the test has prepared everything, however slow the machine is.
func (c *steppedClock) stop() {
	now := c.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = now
}

func (c *steppedClock) goOn() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead, c.stopped = time.Until(c.stopped), time.Time{}
}

func readsClock(c *steppedClock) func(*settings) { return func(s *settings) { s.clock = c } }

// stoppedClock returns a clock that stands still until goOn is called.
func stoppedClock() *steppedClock {
	c := &steppedClock{}
	c.stop()
	return c
}
