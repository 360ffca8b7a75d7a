// Package clock measures leases on both the monotonic and the wall clock.
package clock

import (
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// Instant is one reading of both clocks.
type Instant struct {
	// Mono is the time since the process started. It can stop while the machine is suspended.
	Mono time.Duration
	// Wall can jump in either direction.
	Wall time.Time
}

var processStart = time.Now()

// Now reads the system clocks.
func Now() Instant {
	now := time.Now()
	return Instant{Mono: now.Sub(processStart), Wall: now.Round(0)}
}

// Elapsed returns the time since an earlier instant on whichever clock advanced more. Holders use
// it, so neither a suspend nor a clock reset extends a lease (rule: the holder stops first).
func (i Instant) Elapsed(earlier Instant) time.Duration {
	return max(i.Mono-earlier.Mono, i.Wall.Sub(earlier.Wall))
}

// Observed returns the time since an earlier instant on the monotonic clock. Clients use it to
// expire other holders' leases (rule: the holder stops first).
func (i Instant) Observed(earlier Instant) time.Duration { return i.Mono - earlier.Mono }

// Remaining returns how long a holder may keep working under a lease that began at start. It
// excludes the safety margin (rule: the holder stops first).
func Remaining(lease time.Duration, start, now Instant) time.Duration {
	return lease - protocol.Margin(lease) - now.Elapsed(start)
}

// PollInterval is how often a holder reads the clocks to detect that its machine was suspended.
func PollInterval(lease time.Duration) time.Duration {
	return min(protocol.Margin(lease)/2, time.Second)
}
