package reconciler

import (
	"maps"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// revisionMemory remembers the revisions whose starts have failed under each lock, because a claim is deleted when it
// yields. A replica that has missed a failure lets one more pod of that revision try. The zero value is ready, and is
// safe for concurrent use.
type revisionMemory struct {
	mu    sync.Mutex
	locks map[types.NamespacedName]*lockRevisions
}

type lockRevisions struct {
	failed  protocol.FailedRevisions
	waiters map[types.UID]protocol.Revision // by claim, so that each pod is read once. It is replaced, never changed.

	token    int64            // the lock's fencing token, to which disputed belongs
	disputed sets.Set[string] // the lock's resourceVersions whose queue had a waiter that this replica passes over
}

func (m *revisionMemory) markFailed(lock types.NamespacedName, r protocol.Revision) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.locks == nil {
		m.locks = map[types.NamespacedName]*lockRevisions{}
	}
	if m.locks[lock] == nil {
		m.locks[lock] = &lockRevisions{failed: protocol.FailedRevisions{}}
	}
	m.locks[lock].failed[r.Workload] = r
}

// recall returns a lock's failed revisions, and the known revisions of its waiters.
func (m *revisionMemory) recall(lock types.NamespacedName) (protocol.FailedRevisions, map[types.UID]protocol.Revision) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.locks[lock]
	if l == nil {
		return nil, nil
	}
	return maps.Clone(l.failed), l.waiters
}

// rememberWaiters replaces the known waiters of a lock that has a failed revision.
func (m *revisionMemory) rememberWaiters(lock types.NamespacedName, waiters []protocol.RevisionClaim) {
	known := make(map[types.UID]protocol.Revision, len(waiters))
	for _, w := range waiters {
		known[w.UID] = w.Revision
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.locks[lock]; l != nil {
		l.waiters = known
	}
}

// recordDispute records a version of a lock whose queue has a waiter that this replica passes over. It returns the
// number of such versions since the last grant.
func (m *revisionMemory) recordDispute(lock *v1alpha1.DistLock) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.locks[client.ObjectKeyFromObject(lock)]
	if l == nil {
		return 0
	}
	if l.disputed == nil || l.token != lock.Status.FencingToken {
		l.token = lock.Status.FencingToken
		l.disputed = sets.New[string]()
	}
	l.disputed.Insert(lock.ResourceVersion)
	return l.disputed.Len()
}

// forget forgets that revisions have failed.
func (m *revisionMemory) forget(lock types.NamespacedName, revisions ...protocol.Revision) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.locks[lock]
	if l == nil {
		return
	}
	for _, r := range revisions {
		if l.failed[r.Workload] == r {
			delete(l.failed, r.Workload)
		}
	}
	if len(l.failed) == 0 {
		delete(m.locks, lock)
	}
}

func (m *revisionMemory) forgetLock(lock types.NamespacedName) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.locks, lock)
}
