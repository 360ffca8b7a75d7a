package view

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// minStall is the shortest hold that can count as a stall.
	minStall = 250 * time.Millisecond
	// maxStall is the longest. A hold that has lasted longer will probably outlast the waiters too.
	maxStall = 10 * time.Second
	// stallFactor is how many usual holds a stall must outlast.
	stallFactor = 3
)

// Stall is one unusually long hold. Unlike an overload, it says nothing about how fast the queue will move afterwards.
type Stall struct {
	// Seen is when the client last saw the lock during such a hold, or zero.
	Seen time.Time
	// UsualHold is the shorter of the client's own last two holds, or zero if it has had none.
	UsualHold time.Duration
}

// stallDetector compares the time since the newest grant with the client's own holds.
type stallDetector struct {
	Stall
	token    int64
	granted  time.Time // when token was first seen
	lastHold time.Duration
}

// observe records a status that is at least as new as all earlier ones.
func (d *stallDetector) observe(status v1alpha1.DistLockStatus) {
	if status.FencingToken != d.token {
		d.token = status.FencingToken
		d.granted = time.Now()
	}
	if d.UsualHold == 0 || len(status.Holders) == 0 {
		return
	}
	held := time.Since(d.granted)
	if held > max(minStall, stallFactor*d.UsualHold) && held < maxStall {
		d.Seen = time.Now()
	}
}

// recordHold records how long one of the client's own holds has lasted.
func (d *stallDetector) recordHold(held time.Duration) {
	d.UsualHold = protocol.Soonest(held, d.lastHold)
	d.lastHold = held
}

// LastStall returns the most recent unusually long hold that the client has seen.
func (v *View) LastStall() Stall {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.stalls.Stall
}
