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
	// backlogEvictions is how many evictions at a time work off a backlog, so that it does not delay grants.
	backlogEvictions = 16
	// reservedShare is the fraction of Max that each parent can use even at the limit.
	reservedShare = 100
)

// Limits configures an Index. Zero values select the defaults.
type Limits struct {
	// Max is the number of keys at which new keys are rejected.
	Max int
	// Retention is how long an idle key is kept without pressure.
	Retention time.Duration
}

func (l Limits) maxKeys() int { return cmp.Or(l.Max, DefaultMax) }

// Index tracks the per-key locks that the watch has shown. It is safe for concurrent use.
type Index struct {
	// Limits must be set before the first use.
	Limits

	mu        sync.Mutex
	keys      map[types.NamespacedName]*list.Element // the element in idle, or nil
	perParent map[types.NamespacedName]int
	idle      list.List // of names that are not being evicted, least recently used first
	evictions sets.Set[types.NamespacedName]
}

// NewIndex returns an empty Index.
func NewIndex() *Index {
	return &Index{keys: map[types.NamespacedName]*list.Element{}, perParent: map[types.NamespacedName]int{}, evictions: sets.New[types.NamespacedName]()}
}

func parentOf(key types.NamespacedName) types.NamespacedName {
	return types.NamespacedName{Namespace: key.Namespace, Name: protocol.ParentOf(key.Name)}
}

// Observe records a change to any lock, and returns the keys that are newly selected for eviction.
func (x *Index) Observe(l *v1alpha1.DistLock) []types.NamespacedName {
	key := types.NamespacedName{Namespace: l.Namespace, Name: l.Name}
	x.mu.Lock()
	defer x.mu.Unlock()
	_, known := x.keys[key]
	x.remove(key)
	if protocol.MadeFor(l) == nil {
		return nil
	}
	x.perParent[parentOf(key)]++
	x.keys[key] = nil
	if s, err := protocol.StateOf(l); err == nil && s.IsIdle() {
		x.keys[key] = x.idle.PushBack(key)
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

// evict selects idle keys while there is pressure and fewer than limit evictions are pending.
func (x *Index) evict(limit int) (evicted []types.NamespacedName) {
	for len(x.keys)-len(x.evictions) > min(pressureThreshold, x.maxKeys()/2) && x.idle.Len() > 0 && len(x.evictions) < limit {
		oldest := x.idle.Remove(x.idle.Front()).(types.NamespacedName)
		x.keys[oldest] = nil
		x.evictions.Insert(oldest)
		evicted = append(evicted, oldest)
	}
	return evicted
}

// Evicting reports whether a key is selected for early deletion.
func (x *Index) Evicting(key types.NamespacedName) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.evictions.Has(key)
}

func (x *Index) remove(key types.NamespacedName) {
	element, known := x.keys[key]
	if !known {
		return
	}
	if element != nil {
		x.idle.Remove(element)
	}
	delete(x.keys, key)
	delete(x.evictions, key)
	parent := parentOf(key)
	x.perParent[parent]--
	if x.perParent[parent] == 0 {
		delete(x.perParent, parent)
	}
}

// RetentionOf returns how long a key must be unused before it is deleted.
func (x *Index) RetentionOf(key types.NamespacedName) time.Duration {
	retention := cmp.Or(x.Retention, DefaultRetention)
	if x.Evicting(key) {
		return min(retention, evictionDelay)
	}
	return retention
}

// Admit returns why a new key must not be created, or nil. Keys that the watch has not shown yet can
// exceed the limit slightly.
func (x *Index) Admit(key types.NamespacedName) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.keys) < x.maxKeys() || x.perParent[parentOf(key)] < x.maxKeys()/reservedShare {
		return nil
	}
	return fmt.Errorf("its limit of %d per-key locks is reached; retry later, delete keys whose run-once records are obsolete, or raise --max-keys", x.maxKeys())
}

// Usage returns the number of keys and the limit.
func (x *Index) Usage() (keys, limit int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.keys), x.maxKeys()
}
