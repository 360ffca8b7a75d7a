package lock

import (
	"context"
	"time"

	"github.com/distlock-dev/distlock/lock/internal/hold"
)

// Hold is one acquisition of a lock. It is renewed in the background until it is released, and
// cannot be reused. It is safe for concurrent use.
type Hold struct {
	hold     *hold.Hold
	reporter *endReporter // nil if the Client has no observers
}

// Name returns the lock name, or comma-separated names for a multi-lock hold.
func (h *Hold) Name() string { return h.hold.Name }

// Owner returns the unique name of this acquisition in the lock's status.
func (h *Hold) Owner() string { return h.hold.Owner }

// Token returns the fencing token, which exceeds that of every earlier grant of this lock. Shared holds
// granted in one write share a token, as do [LocalTurns] and [Reentrant] holds.
// Validate it in the protected resource; see package fence.
func (h *Hold) Token() int64 { return h.hold.Token }

// Slot returns the hold's comma-separated slots, or an empty string if the lock has none.
func (h *Hold) Slot() string { return h.hold.Slot }

// Context returns a context that is canceled when the hold is lost, revoked or released, or the Client
// is closed; [context.Cause] gives the reason. It inherits the values of the acquiring context, but not
// its cancellation. Acquisitions with this context count as nested; see [Reentrant].
func (h *Hold) Context() context.Context { return h.hold.Context() }

// Lost returns a channel that is closed when the hold is lost or revoked, but not on release.
func (h *Hold) Lost() <-chan struct{} { return h.hold.Lost() }

// ValidUntil returns the time by which the holder must stop unless another renewal succeeds.
// The hold's context is canceled by then. It stops advancing when the hold is revoked and, for a
// hold from Acquire, when the Client is closed. After a loss or release, it is at or before the current time.
func (h *Hold) ValidUntil() time.Time { return h.hold.ValidUntil() }

// Check verifies the hold with the API server and returns [ErrLost] or [ErrRevoked] if it has
// ended. After any other error, the state is unknown. Check does not replace fencing, because
// the process can pause right after it.
func (h *Hold) Check(ctx context.Context) error { return h.hold.Check(ctx) }

// Release releases the lock and grants it to the next waiter in the same write. Stop the
// protected work first. It is idempotent, works with a canceled ctx and with the hold's own context, and
// never affects a successor.
//
// It returns [ErrNotHeld] if the hold was lost. If the API server does not respond by ctx's deadline
// or within ten seconds, Release returns [ErrUnavailable] and keeps trying in the background.
func (h *Hold) Release(ctx context.Context) error {
	defer h.reportEnd()
	return h.hold.Release(ctx)
}

// Complete records that the [Once] work has succeeded and releases the lock. That also works after a
// revocation, until the lease ends. Unless the record is known to be stored, it returns [ErrNotRecorded],
// and the work can run again.
func (h *Hold) Complete(ctx context.Context) error {
	defer h.reportEnd()
	return h.hold.Complete(ctx)
}
