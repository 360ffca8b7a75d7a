package lease

import (
	"errors"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// turnTime is the time that a renewal leaves to each earlier one. It covers a read and a write of a large lock, and
	// a write of the controller.
	turnTime = 250 * time.Millisecond
	// attemptsLeft is how many attempts a renewal can still make after it has waited for its turn.
	attemptsLeft = 4
)

// errRenewalAhead ends an attempt that has left the lock to an earlier renewal.
var errRenewalAhead = errors.New("another holder renews first")

// turn is one renewal's place among those that are due on a Shared lock. It is safe for concurrent use.
//
// Concurrent renewals conflict, and a conflict costs the API server about as much as a success. So the one that has
// been due longest goes first. They stay apart afterwards, because each counts its next interval from its own write.
type turn struct {
	lease *Lease

	mu    sync.Mutex
	began bool
	ahead []v1alpha1.Hold // as of the last attempt
}

// mustWait reports whether an attempt must wait for other renewals. A renewal that is late, after an outage or a slow read,
// has no time for that. It waits again only if the line has moved, because the first in line might have crashed.
func (t *turn) mustWait(s protocol.State) bool {
	l := t.lease
	ahead := protocol.RenewalsAhead(s.Status.Holders, l.Hold.Owner, l.backend.Now().Wall)
	remaining := l.Remaining()
	t.mu.Lock()
	defer t.mu.Unlock()
	isPunctual := !t.began && remaining > l.Duration/2
	hasMoved := len(t.ahead) > 0 && len(ahead) > 0 && ahead[0].Owner != t.ahead[0].Owner
	mayWaitAgain := hasMoved && remaining > l.HedgeDelay()
	t.began = true
	t.ahead = ahead
	return len(ahead) > 0 && (isPunctual || mayWaitAgain)
}

// delay returns the time until the attempt that follows a conflict or errRenewalAhead. The first in line retries promptly, to use
// the controller's lull.
func (t *turn) delay() time.Duration {
	l := t.lease
	longest := max(l.Remaining()/attemptsLeft, 0)
	t.mu.Lock()
	defer t.mu.Unlock()
	delay := min(time.Duration(len(t.ahead))*turnTime, longest)
	return delay + wait.Jitter(l.Duration/1000, 1)
}
