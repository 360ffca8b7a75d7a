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

// LimitValidity keeps later renewals from advancing ValidUntil, so that the hold can be released at that time.
func (h *Hold) LimitValidity() { h.lastPromise.CompareAndSwap(nil, new(h.leaseEnd())) }

// ValidUntil returns the time by which the holder must stop.
func (h *Hold) ValidUntil() time.Time {
	until := h.leaseEnd()
	if limit := h.lastPromise.Load(); limit != nil && limit.Before(until) {
		return *limit
	}
	return until
}

// leaseEnd is Remaining as a time. After End, it is constant unless a clock jumps forward.
func (h *Hold) leaseEnd() time.Time {
	now := time.Now() // first, so that a pause can only make the result earlier
	until := now.Add(h.Remaining())
	if d, frozen := h.frozenDeadline(); frozen && d.until.Sub(until) < protocol.Margin(0)/2 {
		return d.until
	}
	return until
}
