package tracker

// The controller delays the suspension of a Job while a success is being counted, but only for a limited time. For a holder,
// that time begins with its revocation. A Job that is running without a hold has none, so this file times its stop.

import (
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// maxStops bounds the stops that are remembered. Forgetting one restarts its delay.
const maxStops = 4096

// stop identifies one run of a Job by the token that the Job was resumed with, which can be empty.
type stop struct {
	job   types.UID
	token string
}

// StoppingFor returns the time since its first call for a Job that is running with this token.
func (t *Tracker) StoppingFor(job types.UID, token string) time.Duration {
	key := stop{job: job, token: token}
	if first, known := t.stops.Get(key); known {
		return t.since(first.(time.Time))
	}
	t.stops.Add(key, t.clock.Now())
	return 0
}
