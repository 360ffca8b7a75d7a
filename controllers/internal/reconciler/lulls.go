package reconciler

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

// lulls has the locks that this replica leaves to other writers for a moment (see protocol.Lull). It is safe for
// concurrent use.
type lulls struct {
	clock   clock.PassiveClock
	tracker *tracker.Tracker
	leads   func() bool

	mu     sync.Mutex
	byLock map[types.NamespacedName]lull
}

type lull struct {
	protocol.Lull
	lock types.UID
}

func newLulls(c *Cluster, seen *tracker.Tracker) *lulls {
	return &lulls{clock: c.Clock, tracker: seen, leads: c.Leads, byLock: map[types.NamespacedName]lull{}}
}

// begin starts the lull after a write or a conflict, whose watch event makes a reconcile call take.
func (l *lulls) begin(lock *v1alpha1.DistLock, after protocol.Lull) {
	begun := lull{Lull: after, lock: lock.UID}
	if l.left(begun) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byLock[client.ObjectKeyFromObject(lock)] = begun
}

// take returns the rest of a lock's lull, or zero, and forgets a lull that has ended.
func (l *lulls) take(lock types.NamespacedName) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	left := l.left(l.byLock[lock])
	if left == 0 {
		delete(l.byLock, lock)
	}
	return left
}

func (l *lulls) left(of lull) time.Duration {
	now := l.clock.Now()
	left := of.Left(now, func(owner string) time.Duration {
		unchanged, _ := l.tracker.HoldAge(of.lock, owner)
		return unchanged
	})
	if l.leads() {
		return left
	}
	return max(left, of.LeftForLeader(now, l.tracker.Turnover(of.lock)))
}
