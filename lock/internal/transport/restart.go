package transport

import (
	"sync"
	"time"

	"github.com/distlock-dev/distlock/internal/retry"
)

// restart distinguishes the denials of a starting API server, which has not loaded its RBAC rules yet, from a lack of
// permission. Only denials that directly follow an outage are temporary, for as long as a retry.Loop tolerates them.
// It is safe for concurrent use.
type restart struct {
	mu      sync.Mutex
	outage  time.Time   // the last failed request
	denials *retry.Loop // nil unless every response since then was a denial
}

// observe records the result of a request, and reports whether the API server may still be starting.
func (r *restart) observe(err error) (starting bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !served(err):
		r.outage = time.Now()
		r.denials = retry.NewLoop()
	case r.denials == nil:
	case !retry.Rejected(err), r.denials.Permanent(err, time.Since(r.outage)):
		r.denials = nil
	}
	return r.denials != nil
}
