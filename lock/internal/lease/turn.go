package lease

import (
	"errors"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// turnTime is the time that a renewal leaves to each earlier one. It covers a read and a write of a large lock, and
	// a write of the controller.
	turnTime = 250 * time.Millisecond
	// attemptsLeft is how many attempts a renewal can still make after it has waited for its turn.
	attemptsLeft = 4
)

// errYielded ends an attempt that has left the lock to an earlier renewal.
var errYielded = errors.New("another holder renews first")

// turn is one renewal's place among those that are due on a Shared lock. It is safe for concurrent use.
//
// Concurrent renewals conflict, and a conflict costs the API server about as much as a success. So the one that has
// been due longest goes first. They stay apart afterwards, because each counts its next interval from its own write.
type turn struct {
	lease *Lease
	ahead atomic.Int64 // as of the last attempt
	began atomic.Bool
}

// yields reports whether an attempt must wait for other renewals. Only the first does, because a holder that is due
// might have crashed. One that is late, after an outage or a slow read, has no time for that.
func (t *turn) yields(s protocol.State) bool {
	ahead := protocol.RenewalsAhead(s.Status.Holders, t.lease.Hold.Owner, t.lease.backend.Now().Wall)
	t.ahead.Store(int64(ahead))
	isFirst := !t.began.Swap(true)
	hasTime := t.lease.Remaining() > t.lease.Duration/2
	return isFirst && hasTime && ahead > 0
}

// delay returns the time until the attempt that follows a conflict or a yield. The first in line retries promptly, to use
// the controller's gap.
func (t *turn) delay() time.Duration {
	l := t.lease
	delay := min(time.Duration(t.ahead.Load())*turnTime, max(l.Remaining()/attemptsLeft, 0))
	return delay + wait.Jitter(l.Duration/1000, 1)
}
