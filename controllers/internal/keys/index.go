// Package keys bounds the number of per-key locks, which the controller keeps in memory.
package keys

import (
	"cmp"
	"container/list"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/fair"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Defaults of Limits.
const (
	DefaultMax       = 100_000
	DefaultRetention = time.Hour
)

const (
	// pressureThreshold is the number of keys above which idle keys are deleted early.
	pressureThreshold = 5000
	// evictionDelay lets a key's last user finish its cleanup.
	evictionDelay = 2 * time.Second
	// backlogEvictions limits the concurrent evictions that clear a backlog, so that they do not delay grants.
	backlogEvictions = 16
)

// Limits configures an Index. Zero values select the defaults.
type Limits struct {
	// Max is the number of keys in the cluster. A namespace and a parent can each use only a share of it.
	Max int
	// Retention is how long an idle key is kept without pressure.
	Retention time.Duration
}

func (l Limits) maxKeys() int { return cmp.Or(l.Max, DefaultMax) }

// Index tracks the per-key locks that the watch has shown, and those that are being created. It is safe for
// concurrent use.
type Index struct {
	// Limits must be set before the first use.
	Limits

	mu           sync.Mutex
	keys         map[types.NamespacedName]*list.Element // the element in idle, or nil
	pending      sets.Set[types.NamespacedName]         // added, and not yet shown by the watch
	excess       sets.Set[types.NamespacedName]         // created by users beyond their namespace's share
	perParent    map[types.NamespacedName]int
	perNamespace map[string]int
	idle         map[string]*list.List // by namespace: the names that are not being evicted, least recently used first
	evictions    sets.Set[types.NamespacedName]
}

// NewIndex returns an empty Index.
func NewIndex() *Index {
	return &Index{
		keys: map[types.NamespacedName]*list.Element{}, perParent: map[types.NamespacedName]int{}, perNamespace: map[string]int{},
		idle: map[string]*list.List{}, pending: sets.New[types.NamespacedName](), evictions: sets.New[types.NamespacedName](),
		excess: sets.New[types.NamespacedName](),
	}
}

// Observe records a change to any lock, and returns the keys that are newly selected for eviction.
func (x *Index) Observe(l *v1alpha1.DistLock) []types.NamespacedName {
	key := types.NamespacedName{Namespace: l.Namespace, Name: l.Name}
	x.mu.Lock()
	defer x.mu.Unlock()
	_, known := x.keys[key]
	newWithoutRoom := !known && !fair.HasShare(x.perNamespace[key.Namespace], x.free())
	excess := x.excess.Has(key) || newWithoutRoom
	known = known && !x.pending.Has(key)
	x.remove(key)
	if protocol.ParentRef(l) == nil {
		return nil
	}
	x.add(key)
	if excess {
		x.excess.Insert(key)
	}
	if s, err := protocol.StateOf(l); err == nil && s.IsIdle() {
		if x.idle[key.Namespace] == nil {
			x.idle[key.Namespace] = list.New()
		}
		x.keys[key] = x.idle[key.Namespace].PushBack(key)
	}
	if known || l.Status.FencingToken != 0 { // not just created
		return x.evict(backlogEvictions)
	}
	return x.evict(max(backlogEvictions, len(x.evictions)+1)) // keep up with any rate of creation
}

// Forget records that a lock was deleted, and returns the keys that are newly selected for eviction.
func (x *Index) Forget(key types.NamespacedName) []types.NamespacedName {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.remove(key)
	return x.evict(backlogEvictions)
}

// HasKeys reports whether any key of a parent with this name exists or is being created.
func (x *Index) HasKeys(parent types.NamespacedName) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.perParent[parent] > 0
}

// evict selects idle keys while there is pressure and fewer than limit evictions are pending.
func (x *Index) evict(limit int) (evicted []types.NamespacedName) {
	for len(x.keys)-len(x.evictions) > min(pressureThreshold, x.maxKeys()/2) && len(x.idle) > 0 && len(x.evictions) < limit {
		oldest := x.mostIdle().Front().Value.(types.NamespacedName)
		x.markBusy(oldest)
		x.evictions.Insert(oldest)
		evicted = append(evicted, oldest)
	}
	return evicted
}

// mostIdle returns the idle keys of the namespace that has the most.
func (x *Index) mostIdle() (most *list.List) {
	for _, idle := range x.idle {
		if most == nil || idle.Len() > most.Len() {
			most = idle
		}
	}
	return most
}

// Evicting reports whether a key is selected for early deletion.
func (x *Index) Evicting(key types.NamespacedName) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.evictions.Has(key)
}

func (x *Index) add(key types.NamespacedName) {
	x.keys[key] = nil
	x.perParent[protocol.ParentKey(key)]++
	x.perNamespace[key.Namespace]++
}

func (x *Index) remove(key types.NamespacedName) {
	if _, known := x.keys[key]; !known {
		return
	}
	x.markBusy(key)
	delete(x.keys, key)
	delete(x.pending, key)
	delete(x.excess, key)
	delete(x.evictions, key)
	fair.Decrement(x.perParent, protocol.ParentKey(key))
	fair.Decrement(x.perNamespace, key.Namespace)
}

func (x *Index) markBusy(key types.NamespacedName) {
	if idle := x.idle[key.Namespace]; x.keys[key] != nil {
		idle.Remove(x.keys[key])
		if idle.Len() == 0 {
			delete(x.idle, key.Namespace)
		}
	}
	x.keys[key] = nil
}

// RetentionOf returns how long a key must be unused before it is deleted.
func (x *Index) RetentionOf(key types.NamespacedName) time.Duration {
	retention := cmp.Or(x.Retention, DefaultRetention)
	if x.Evicting(key) {
		return min(retention, evictionDelay)
	}
	return retention
}

// TryAdd counts a new key, or returns why it must not be created. Call Cancel if the creation fails. A parent
// gets half the share of a namespace, which leaves room for the namespace's other parents.
func (x *Index) TryAdd(key types.NamespacedName) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if _, counted := x.keys[key]; counted {
		return nil
	}
	free, used := x.free(), x.perNamespace[key.Namespace]
	if !fair.HasShare(max(used, 2*x.perParent[protocol.ParentKey(key)]), free) {
		return fmt.Errorf("its limit of %d per-key locks leaves no more for this lock, whose namespace has %d; "+
			"retry later, delete keys whose run-once records are obsolete, or raise --max-keys", x.maxKeys(), used)
	}
	x.add(key)
	x.pending.Insert(key)
	return nil
}

// free returns how many more keys fit. Excess keys count only against their own namespace, so that they can't
// block the others.
func (x *Index) free() int { return x.maxKeys() - len(x.keys) + len(x.excess) }

// Cancel undoes TryAdd, unless the watch has shown the key.
func (x *Index) Cancel(key types.NamespacedName) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.pending.Has(key) {
		x.remove(key)
	}
}

// Usage returns the number of keys and the limit.
func (x *Index) Usage() (keys, limit int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.keys), x.maxKeys()
}
