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

// gaps has the locks that this replica leaves to other writers for a moment (see protocol.Gap). It is safe for
// concurrent use.
type gaps struct {
	clock   clock.PassiveClock
	tracker *tracker.Tracker
	leads   func() bool

	mu     sync.Mutex
	byLock map[types.NamespacedName]gap
}

type gap struct {
	protocol.Gap
	lock types.UID
}

func newGaps(c *Cluster, seen *tracker.Tracker) *gaps {
	return &gaps{clock: c.Clock, tracker: seen, leads: c.Leads, byLock: map[types.NamespacedName]gap{}}
}

// begin starts the gap after a write or a conflict, whose watch event makes a reconcile call take.
func (g *gaps) begin(lock *v1alpha1.DistLock, took time.Duration, conflicted bool) {
	begun := gap{
		Gap:  protocol.Gap{Began: g.clock.Now(), Took: took, Holds: lock.Status.Holders, Conflicted: conflicted},
		lock: lock.UID,
	}
	if g.left(begun) == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.byLock[client.ObjectKeyFromObject(lock)] = begun
}

// take returns the rest of a lock's gap, or zero, and forgets a gap that has ended.
func (g *gaps) take(lock types.NamespacedName) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	left := g.left(g.byLock[lock])
	if left == 0 {
		delete(g.byLock, lock)
	}
	return left
}

func (g *gaps) left(of gap) time.Duration {
	now := g.clock.Now()
	left := of.Left(now, func(owner string) time.Duration {
		unchanged, _ := g.tracker.HoldAge(of.lock, owner)
		return unchanged
	})
	if g.leads() {
		return left
	}
	return max(left, of.LeftForLeader(now, g.tracker.Turnover(of.lock)))
}
