package engine

import (
	"context"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
)

const (
	// Workers is the number of concurrent reconciles to run.
	Workers = 8
	// maxHubWorkers is how many of them may wait for hubs. The rest stay available for local locks.
	maxHubWorkers = 4
)

// hubWorkers is a non-blocking FIFO semaphore for reconciles that send requests to a hub.
type hubWorkers struct {
	mu       sync.Mutex
	admitted sets.Set[types.NamespacedName]
	waiting  []types.NamespacedName
}

// admit reports whether a lock has a permit. If not, the lock is queued for one.
func (h *hubWorkers) admit(lock types.NamespacedName) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.admitted.Has(lock) || len(h.admitted) < maxHubWorkers {
		h.admitted.Insert(lock)
		return true
	}
	if !slices.Contains(h.waiting, lock) {
		h.waiting = append(h.waiting, lock)
	}
	return false
}

// release passes a lock's permit, if it has one, to the first waiting lock, and wakes that lock.
func (h *hubWorkers) release(lock types.NamespacedName, wake func(types.NamespacedName)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.admitted.Delete(lock)
	if len(h.admitted) < maxHubWorkers && len(h.waiting) > 0 {
		h.admitted.Insert(h.waiting[0])
		wake(h.waiting[0])
		h.waiting = h.waiting[1:]
	}
}

// needsHub reports, from caches alone, whether a lock lives in a hub or still has claims at one.
func (r *Engine) needsHub(ctx context.Context, key types.NamespacedName) bool {
	hubs := r.Hubs.Others("")
	if len(hubs) == 0 {
		return false
	}
	lock := &v1alpha1.DistLock{}
	if err := r.Client.Get(ctx, key, lock, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err == nil && lock.Spec.Hub != nil {
		return true
	}
	return slices.ContainsFunc(hubs, func(h *hub.Hub) bool {
		claims, _ := h.Claims(ctx, key) // an unreachable hub gets no requests
		return len(claims) > 0
	})
}
