package reconciler

// Without a delay, the controller would rewrite a busy Shared lock continuously, which crowds out the holders' renewals
// and loads the API server. So each write can begin a delay, and Reconcile skips the lock until that has ended.

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// writeDelays has the locks that this replica does not write for a moment, either to let renewals through (see protocol.Lull)
// or to collect handovers (see protocol.Batch). It is safe for concurrent use.
type writeDelays struct {
	clock   clock.PassiveClock
	tracker *tracker.Tracker
	leads   func() bool

	mu     sync.Mutex
	byLock map[types.NamespacedName]writeDelay
}

type writeDelay struct {
	renewals protocol.Lull
	batch    protocol.Batch
	lock     types.UID
}

func newWriteDelays(c *Cluster, seen *tracker.Tracker) *writeDelays {
	return &writeDelays{clock: c.Clock, tracker: seen, leads: c.Leads, byLock: map[types.NamespacedName]writeDelay{}}
}

// begin starts the delay after a write or a conflict, whose watch event makes a reconcile call remaining.
func (l *writeDelays) begin(lock *v1alpha1.DistLock, renewals protocol.Lull, batch protocol.Batch) {
	begun := writeDelay{renewals: renewals, batch: batch, lock: lock.UID}
	if l.left(begun) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byLock[client.ObjectKeyFromObject(lock)] = begun
}

// remaining returns the rest of a lock's delay, or zero, and forgets a delay that has ended.
func (l *writeDelays) remaining(lock types.NamespacedName) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	left := l.left(l.byLock[lock])
	if left == 0 {
		delete(l.byLock, lock)
	}
	return left
}

func (l *writeDelays) left(of writeDelay) time.Duration {
	now := l.clock.Now()
	forRenewals := of.renewals.Left(now, func(owner string) time.Duration {
		unchanged, _ := l.tracker.HoldAge(of.lock, owner)
		return unchanged
	})
	left := max(forRenewals, of.batch.Left(now))
	if l.leads() {
		return left
	}
	turnover := l.tracker.Turnover(of.lock)
	return max(left, of.renewals.LeftForLeader(now, turnover), of.batch.LeftForLeader(now, turnover))
}
