package hold

import (
	"errors"
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/clock"
)

// This file tells a holder how long it can still rely on its lock. While the hold is active, the backing knows that. End
// "freezes" the deadline, so that a renewal that was in flight cannot extend it. After a revocation, or if Close abandons the
// hold, the rest of the lease remains for stopping. After any other end, nothing remains.

// ErrAbandoned ends a hold that is left to expire because its holder might still be working.
var ErrAbandoned = fmt.Errorf("%w: %w, so the lease is no longer renewed", lockerr.ErrLost, lockerr.ErrClosed)

// keepsLease reports whether a hold that ends for this cause excludes others until its lease expires.
func keepsLease(cause error) bool {
	return errors.Is(cause, lockerr.ErrRevoked) || errors.Is(cause, ErrAbandoned)
}

// deadline is the validity of a hold at the instant it ended.
type deadline struct {
	at        clock.Instant
	remaining time.Duration
	until     time.Time
}

func (d deadline) left(now clock.Instant) time.Duration { return d.remaining - now.Elapsed(d.at) }

func (h *Hold) frozenDeadline() (deadline, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.frozen, h.state != held
}

// Remaining returns how long the holder may keep working. After End, it only counts down.
func (h *Hold) Remaining() time.Duration {
	remaining := h.backing.Remaining() // first, so that a renewal after End cannot count
	if d, frozen := h.frozenDeadline(); frozen {
		return d.left(h.now())
	}
	return remaining
}

// ValidUntil is Remaining as a time. After End, it is constant unless a clock jumps forward.
func (h *Hold) ValidUntil() time.Time {
	now := time.Now() // first, so that a pause can only make the result earlier
	until := now.Add(h.Remaining())
	if d, frozen := h.frozenDeadline(); frozen && d.until.Sub(until) < protocol.Margin(0)/2 {
		return d.until
	}
	return until
}
