package view

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// One unusually long hold stalls the queue, which looks like an overload. Package overload would then keep requests out of a
// queue that is about to move quickly again. So this file compares each observed version with the client's own recent holds,
// and remembers when it last saw such a hold. That decides only when a request is sent.

const (
	// minLongHold is the shortest hold that can count as unusually long. Shorter delays are ordinary latency.
	minLongHold = 250 * time.Millisecond
	// maxLongHold is the longest. A hold that has lasted longer will probably outlast the waiters too.
	maxLongHold = 10 * time.Second
	// longHoldFactor is how many usual holds an unusually long one must outlast.
	longHoldFactor = 3
)

// LongHold is one unusually long hold. Unlike an overload, it says nothing about how fast the queue will move afterwards.
type LongHold struct {
	// Seen is when the client last saw the lock during such a hold, or zero.
	Seen time.Time
	// UsualHold is the shorter of the client's own last two holds, or zero if it has had none.
	UsualHold time.Duration
}

// longHoldDetector compares the time since the newest grant with the client's own holds.
type longHoldDetector struct {
	LongHold
	token    int64
	granted  time.Time // when token was first seen
	lastHold time.Duration
}

// observe records a status that is at least as new as all earlier ones.
func (d *longHoldDetector) observe(status v1alpha1.DistLockStatus, now time.Time) {
	if status.FencingToken != d.token {
		d.token = status.FencingToken
		d.granted = now
	}
	if d.UsualHold == 0 || len(status.Holders) == 0 {
		return
	}
	held := now.Sub(d.granted)
	if held > max(minLongHold, longHoldFactor*d.UsualHold) && held < maxLongHold {
		d.Seen = now
	}
}

// recordHold records how long one of the client's own holds has lasted.
func (d *longHoldDetector) recordHold(held time.Duration) {
	d.UsualHold = protocol.Soonest(held, d.lastHold)
	d.lastHold = held
}

// LastLongHold returns the most recent unusually long hold that the client has seen.
func (v *View) LastLongHold() LongHold {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.longHolds.LongHold
}
