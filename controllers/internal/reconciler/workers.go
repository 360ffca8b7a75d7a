package reconciler

// All locks share a fixed number of workers. This file keeps one busy namespace, or a hub cluster that does not
// respond, from occupying them all. A reconcile that may send requests to a hub needs a permit. These permits are
// unrelated to those of a semaphore lock.

import (
	"context"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/fair"
)

const (
	// Workers is the number of concurrent reconciles to run.
	Workers = 16
	// WorkersPerNamespace is the number of workers that one namespace may occupy.
	WorkersPerNamespace = 8
	// maxHubWorkers is the number of workers that may wait for hubs. The rest stay available for local locks.
	maxHubWorkers = 4
)

// Classify returns a lock's class in the work queue. Locks with a hub permit have the highest priority, because other
// namespaces are waiting for that permit. Requested locks and evicted keys come next, so that new keys can't starve
// evictions.
func (r *Reconciler) Classify(lock types.NamespacedName) fair.Class {
	class := fair.Class{Namespace: r.replica.Index.RequestingNamespace(lock)}
	if class.Namespace != lock.Namespace && r.cluster.Client.Get(context.Background(), lock, &v1alpha1.DistLock{}, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency) == nil {
		class.Namespace = lock.Namespace // only a missing lock counts against the requester's namespace
	}
	switch {
	case r.hubWorkers.hasPermit(lock):
		class.Priority = 2
	case r.replica.Index.IsRequested(lock) || r.replica.Keys.Evicting(lock):
		class.Priority = 1
	}
	return class
}

// hubWorkers is a non-blocking semaphore for reconciles that send requests to a hub.
type hubWorkers struct {
	mu        sync.Mutex
	permitted sets.Set[types.NamespacedName]
	waiting   fair.Queue[types.NamespacedName]
}

func newHubWorkers() *hubWorkers {
	h := &hubWorkers{permitted: sets.New[types.NamespacedName]()}
	h.waiting.Classify = fair.ByNamespace
	return h
}

func (h *hubWorkers) hasPermit(lock types.NamespacedName) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.permitted.Has(lock)
}

// tryAcquire gives a lock a permit, unless it has one. If none is free, it queues the lock for one, and reports false.
func (h *hubWorkers) tryAcquire(lock types.NamespacedName) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.permitted.Has(lock) || len(h.permitted) < maxHubWorkers {
		h.permitted.Insert(lock)
		return true
	}
	h.waiting.Push(lock)
	return false
}

// release passes a lock's permit, if it has one, to the next waiting lock, and wakes that lock.
func (h *hubWorkers) release(lock types.NamespacedName, wake func(types.NamespacedName)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.permitted.Delete(lock)
	if len(h.permitted) < maxHubWorkers && h.waiting.Len() > 0 {
		next := h.waiting.Pop()
		h.permitted.Insert(next)
		wake(next)
	}
}
