package transport

import (
	"sync"
	"time"

	"github.com/distlock-dev/distlock/internal/retry"
)

// silence measures how long callers have waited on a connection since its last response. It finds a dead connection
// even if each caller gives up before its request times out. Idle time does not count. It is safe for concurrent use.
type silence struct {
	mu           sync.Mutex
	total        time.Duration
	countedUntil time.Time
}

// end records a response, or a failure that shows the state of the connection by itself.
func (s *silence) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total = 0
	s.countedUntil = time.Now()
}

// extend records that a caller has given up on a request. It reports whether the silence has reached
// retry.RequestTimeout, and then starts over.
func (s *silence) extend(sent time.Time) (dead bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total += min(time.Since(sent), time.Since(s.countedUntil)) // concurrent waits count once
	s.countedUntil = time.Now()
	if s.total < retry.RequestTimeout {
		return false
	}
	s.total = 0
	return true
}
