// Package memory models the API server and the controller for one namespace, as far as the Go client
// uses them. Package protocol makes every decision and validates every write, as in a real cluster.
package memory

import (
	"cmp"
	"errors"
	"strconv"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Namespace is the namespace of all objects.
const Namespace = "default"

var (
	lockResource  = v1alpha1.GroupVersion.WithResource("distlocks").GroupResource()
	claimResource = v1alpha1.GroupVersion.WithResource("lockclaims").GroupResource()
	errModified   = errors.New("the object has been modified")
)

// Cluster stores locks and claims, and reconciles them after each change. Stored locks are immutable.
// It is safe for concurrent use.
type Cluster struct {
	mu       sync.Mutex
	version  int64
	locks    map[string]*entry
	claims   map[string]*claim
	waiting  map[line][]*claim // in order
	watchers map[topic]sets.Set[*watcher]
	dirty    sets.Set[string]            // locks to reconcile
	bound    map[string]sets.Set[string] // by session, the locks that might have a hold in it
	paused   bool
	latency  Latency
	lagging  bool // the controller is about to run
}

// entry is a lock and the controller's observations of it.
type entry struct {
	lock      *v1alpha1.DistLock
	holds     map[string]protocol.ObservedHold[time.Time]
	cooldown  protocol.ObservedCooldown[time.Time]
	turnover  protocol.Turnover // zero without a lag, which keeps the stored queue complete
	timer     *time.Timer
	lastWrite time.Time     // when the newest write takes effect
	writing   bool          // the controller is writing
	lull      protocol.Lull // after its last write
	counted   time.Time     // when status.waiting last changed; zero without a lag, which keeps it exact
}

// New returns an empty Cluster.
func New() *Cluster {
	return &Cluster{
		locks: map[string]*entry{}, claims: map[string]*claim{}, waiting: map[line][]*claim{},
		watchers: map[topic]sets.Set[*watcher]{}, dirty: sets.New[string](), bound: map[string]sets.Set[string]{},
	}
}

// transact runs f atomically, followed by the controller.
func (c *Cluster) transact(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	switch {
	case c.latency.Lag == 0:
		c.reconcileAll()
	case !c.lagging && !c.paused && c.dirty.Len() > 0:
		c.lagging = true
		c.after(c.latency.Lag, c.reconcileAll)
	}
}

func (c *Cluster) reconcileAll() {
	c.lagging = false
	for !c.paused && c.dirty.Len() > 0 {
		for _, name := range sets.List(c.dirty) {
			c.dirty.Delete(name)
			c.reconcile(name)
		}
	}
}

// PauseController stops or restarts the controller.
func (c *Cluster) PauseController(paused bool) { c.transact(func() { c.paused = paused }) }

// Apply creates a lock or replaces its spec.
func (c *Cluster) Apply(name string, spec v1alpha1.DistLockSpec) { c.applySpec(name, spec, false) }

// ApplyWithKeys is Apply for a lock that has keys until its next Apply. Unlike a parent, it can still be acquired itself.
func (c *Cluster) ApplyWithKeys(name string, spec v1alpha1.DistLockSpec) {
	c.applySpec(name, spec, true)
}

func (c *Cluster) applySpec(name string, spec v1alpha1.DistLockSpec, withKeys bool) {
	c.transact(func() {
		next := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Name: name}}
		if e := c.locks[name]; e != nil {
			next = e.lock.DeepCopy()
		}
		delete(next.Annotations, protocol.TestKeysAnnotation)
		if withKeys {
			metav1.SetMetaDataAnnotation(&next.ObjectMeta, protocol.TestKeysAnnotation, "true")
		}
		next.Spec = *spec.DeepCopy()
		next.Spec.LeaseDurationSeconds = cmp.Or(spec.LeaseDurationSeconds, v1alpha1.DefaultLeaseSeconds)
		c.commit(next)
		for other := range c.locks {
			if protocol.ParentOf(other) == name {
				c.dirty.Insert(other)
			}
		}
	})
}

// Delete deletes a lock with its holds, if it exists.
func (c *Cluster) Delete(name string) {
	c.transact(func() {
		e := c.locks[name]
		if e == nil {
			return
		}
		delete(c.locks, name)
		c.requeue(e, 0)
		e.lock = e.lock.DeepCopy() // a write of the controller that is in flight conflicts
		c.stamp("DistLock", &e.lock.TypeMeta, &e.lock.ObjectMeta)
		c.notifyDeletion(e.lock)
		c.dirty.Insert(name)
	})
}

// Status returns a copy of a lock's status, which is empty if the lock does not exist.
func (c *Cluster) Status(name string) (status v1alpha1.DistLockStatus) {
	c.transact(func() { status = c.state(name).Status })
	return *status.DeepCopy()
}

// Exists reports whether a lock exists.
func (c *Cluster) Exists(name string) (exists bool) {
	c.transact(func() { exists = c.locks[name] != nil })
	return exists
}

// Recording returns the names of the locks that have run-once records.
func (c *Cluster) Recording() (names []string) {
	c.transact(func() {
		for name, e := range c.locks {
			if len(e.lock.Status.Done) > 0 {
				names = append(names, name)
			}
		}
	})
	return names
}

// EndHolds applies a transition to each hold of a lock, and returns the holds.
func (c *Cluster) EndHolds(name string, end func(protocol.State, v1alpha1.Hold) (protocol.State, error)) (holds []v1alpha1.Hold) {
	c.transact(func() {
		holds = c.state(name).Status.Holders
		for _, h := range holds {
			if next, err := end(c.state(name), h); err == nil {
				c.store(name, next.Status)
			}
		}
	})
	return holds
}

func (c *Cluster) state(name string) protocol.State {
	e := c.locks[name]
	if e == nil {
		return protocol.State{Missing: true}
	}
	s, _ := protocol.StateOf(e.lock) // the resourceVersion is an integer
	return s
}

func (c *Cluster) store(name string, status v1alpha1.DistLockStatus) *v1alpha1.DistLock {
	next := *c.locks[name].lock
	if !equality.Semantic.DeepEqual(next.Status, status) {
		next.Status = status
		c.commit(&next)
	}
	return &next
}

func (c *Cluster) stamp(kind string, t *metav1.TypeMeta, o *metav1.ObjectMeta) {
	c.version++
	t.APIVersion = v1alpha1.GroupVersion.String()
	t.Kind = kind
	o.Namespace = Namespace
	o.ResourceVersion = strconv.FormatInt(c.version, 10)
	if o.UID == "" {
		o.UID = uuid.NewUUID()
		o.CreationTimestamp = metav1.Now()
	}
}

// commit stores a new version of a lock, and notifies the watchers and the controller.
func (c *Cluster) commit(next *v1alpha1.DistLock) {
	c.stamp("DistLock", &next.TypeMeta, &next.ObjectMeta)
	e := cmp.Or(c.locks[next.Name], &entry{})
	c.notifyWatchers(e.lock, next)
	if c.latency.Lag > 0 && e.lock != nil && e.lock.Status.Waiting != next.Status.Waiting {
		e.counted = time.Now()
	}
	c.locks[next.Name] = e
	e.lock = next
	c.observe(e)
}

func (c *Cluster) getLock(name string) (*v1alpha1.DistLock, error) {
	if e := c.locks[name]; e != nil {
		return e.lock, nil
	}
	return nil, apierrors.NewNotFound(lockResource, name)
}

func (c *Cluster) updateStatus(next *v1alpha1.DistLock) (*v1alpha1.DistLock, error) {
	before, err := c.getLock(next.Name)
	if err != nil {
		return nil, err
	}
	if before.ResourceVersion != next.ResourceVersion {
		return nil, apierrors.NewConflict(lockResource, next.Name, errModified)
	}
	if err := protocol.Validate(before.Spec, before.Status, next.Status); err != nil {
		return nil, err
	}
	return c.store(next.Name, next.Status), nil
}
