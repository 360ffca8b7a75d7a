package diagnosis

// The pods of a Job without a hold can block a whole semaphore. While another holder remains, that Job gets no revoked hold
// that could be diagnosed. It is only the first waiter, and the lock appears to be waiting for the healthy holder.

import (
	"fmt"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// PossibleBlocker returns the first waiter of a semaphore, if it is a Job that blocks all grants. Only its pods show whether it is
// an ordinary Exclusive request.
func (u *Usage) PossibleBlocker() (first v1alpha1.Waiter, found bool) {
	if u.Lock.Spec.Permits() == nil || len(u.Lock.Status.Queue) == 0 {
		return first, false
	}
	first = u.Lock.Status.Queue[0]
	return first, first.Mode == v1alpha1.Exclusive && protocol.IsJob(first.Ref)
}

// StuckWithoutHold returns the problem with a PossibleBlocker whose pod does not terminate.
func (u *Usage) StuckWithoutHold(h Holder, now time.Time) []Problem {
	if len(h.Pods) == 0 {
		return nil
	}
	b := h.terminating("has no hold", now)
	if b.Lasts < Grace {
		return nil
	}
	message := fmt.Sprintf("%s blocks all grants of DistLock %s, because %s", u.Name(h.Owner, h.Ref), u.Key, b.Detail)
	return []Problem{{HolderStuck, message, b.Remedy}}
}
