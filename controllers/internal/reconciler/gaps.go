package reconciler

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// gaps has the locks that this replica leaves to other writers for a moment (see protocol.GapAfterWrite). The zero
// value is ready to use. It is safe for concurrent use.
type gaps struct {
	mu   sync.Mutex
	ends map[types.NamespacedName]time.Time
}

// begin starts a gap. Call it after a write or a conflict, whose watch event makes a reconcile call take.
func (g *gaps) begin(lock types.NamespacedName, now time.Time, length time.Duration) {
	if length == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ends == nil {
		g.ends = map[types.NamespacedName]time.Time{}
	}
	g.ends[lock] = now.Add(length)
}

// take returns the rest of a lock's gap, or zero, and forgets a gap that has ended.
func (g *gaps) take(lock types.NamespacedName, now time.Time) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if end := g.ends[lock]; end.After(now) {
		return end.Sub(now)
	}
	delete(g.ends, lock)
	return 0
}
