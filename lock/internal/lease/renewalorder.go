package lease

import (
	"errors"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// This file keeps the holders of a Shared lock from renewing at the same time. They all write to one object, so holders that
// were granted together would keep conflicting, and could lose their leases. Each holder works out from the stored holds
// which renewals are due before its own, and leaves time for those. This only delays a write, and never extends a lease.

const (
	// renewalSpacing is the time that a renewal leaves to each earlier one. It covers a read and a write of a large lock, and
	// a write of the controller.
	renewalSpacing = 250 * time.Millisecond
	// attemptsLeft is how many attempts a renewal can still make after it has waited for the earlier ones.
	attemptsLeft = 4
)

// errRenewalAhead ends an attempt that has left the lock to an earlier renewal.
var errRenewalAhead = errors.New("another holder renews first")

// renewalOrder is one renewal's place among those that are due on a Shared lock. It is safe for concurrent use.
//
// Concurrent renewals conflict, and a conflict costs the API server about as much as a success. So the one that has
// been due longest goes first. They stay apart afterwards, because each counts its next interval from its own write.
type renewalOrder struct {
	lease *Lease

	mu    sync.Mutex
	began bool
	ahead []v1alpha1.Hold // as of the last attempt
}

// mustWait reports whether an attempt must wait for other renewals. A renewal that is late, after an outage or a slow read,
// has no time for that. It waits again only if the line has moved, because the first in line might have crashed.
func (o *renewalOrder) mustWait(s protocol.State) bool {
	l := o.lease
	ahead := protocol.RenewalsAhead(s.Status.Holders, l.Hold.Owner, l.backend.Now().Wall)
	remaining := l.Remaining()
	o.mu.Lock()
	defer o.mu.Unlock()
	isPunctual := !o.began && remaining > l.Duration/2
	hasMoved := len(o.ahead) > 0 && len(ahead) > 0 && ahead[0].Owner != o.ahead[0].Owner
	mayWaitAgain := hasMoved && remaining > l.HedgeDelay()
	o.began = true
	o.ahead = ahead
	return len(ahead) > 0 && (isPunctual || mayWaitAgain)
}

// delay returns the time until the attempt that follows a conflict or errRenewalAhead. The first in line retries promptly, to use
// the controller's lull.
func (o *renewalOrder) delay() time.Duration {
	l := o.lease
	longest := max(l.Remaining()/attemptsLeft, 0)
	o.mu.Lock()
	defer o.mu.Unlock()
	delay := min(time.Duration(len(o.ahead))*renewalSpacing, longest)
	return delay + wait.Jitter(l.Duration/1000, 1)
}
