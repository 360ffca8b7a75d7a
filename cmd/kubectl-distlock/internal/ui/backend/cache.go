package backend

// This file lets package inspect read from watches. Those of the backend's namespace run all the time. Others begin when an
// answer needs them, as for the guests of a shared lock, and end when none has for a while.

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/watches"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

const (
	// firstListTime is for how long after the start of a watch an answer waits for its first list.
	firstListTime = 2 * time.Second
	// idleTime is how long a watch on another namespace outlasts its last use.
	idleTime = time.Minute
	// extraDeniedDelay is how often a denied watch on another namespace is retried. A lock can have dozens of such guests.
	extraDeniedDelay = time.Minute
	// observeInterval is how often orphans are looked for, even while no page is open.
	observeInterval = 2 * time.Second
	// maxSightingGap is how long an orphan is remembered while no answer finds it.
	maxSightingGap = 10 * time.Second
)

// scope identifies a watch.
type scope struct {
	kind      *inspect.Kind
	namespace string
}

// extraWatch is a watch outside the backend's namespace.
type extraWatch struct {
	*watched
	started, used time.Time
	stop          context.CancelFunc
}

// watchKind keeps the objects of a namespace, or of all if it is empty, until ctx ends. It signals each change, including a
// change in the API server's availability.
func (b *Backend) watchKind(ctx context.Context, kind *inspect.Kind, namespace string) *watched {
	period := slowPeriod
	if kind == inspect.KindLocks {
		period = watches.LivePeriod
	}
	w := newWatched(b.change, kind.Match, period)
	if namespace != b.namespace {
		w.deniedDelay = extraDeniedDelay
	}
	where := append(slices.Clone(kind.Where), client.InNamespace(namespace))
	go w.run(ctx, watches.Series{Client: b.client, Kind: kind.List, Where: where})
	return w
}

// covers reports whether the permanent watches include a namespace.
func (b *Backend) covers(namespace string) bool { return b.namespace == "" || b.namespace == namespace }

// watchOf returns a watch that includes a scope, and when it has started.
func (b *Backend) watchOf(s scope) (*watched, time.Time) {
	permanent := map[*inspect.Kind]*watched{
		inspect.KindLocks: b.locks, inspect.KindClaims: b.claims, inspect.KindJobs: b.jobs, inspect.KindCronJobs: b.cronJobs, inspect.KindPods: b.pods,
	}[s.kind]
	mayAllowPart := s.namespace != b.namespace && isDenied(permanent.state().Failure)
	if b.covers(s.namespace) && !mayAllowPart {
		return permanent, b.started
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.extra[s] == nil {
		b.extra[s] = b.startExtra(s)
	}
	w := b.extra[s]
	w.used = time.Now()
	return w.watched, w.started
}

// maintain times the orphans, keeps the last answer recent and stops idle watches, until ctx ends.
func (b *Backend) maintain(ctx context.Context) {
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, viewTimeout)
		defer cancel()
		b.answer(ctx)
		b.stopIdleWatches()
	}, observeInterval)
}

func (b *Backend) stopIdleWatches() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s, w := range b.extra {
		if time.Since(w.used) > idleTime {
			w.stop()
			delete(b.extra, s)
		}
	}
}

// sighting is when answers have first and last found an orphan.
type sighting struct{ first, last time.Time }

// cache implements inspect.Cache for one answer. It is not safe for concurrent use.
type cache struct {
	*Backend
	warn func(format string, args ...any)
	// confirmed is the time up to which all current objects that it has listed have every change, or zero.
	confirmed time.Time
	// isIncomplete reports whether it has returned inspect.ErrNotCurrent.
	isIncomplete bool
}

// List implements inspect.Cache.
func (c *cache) List(ctx context.Context, kind *inspect.Kind, namespace string) ([]client.Object, error) {
	w, started := c.watchOf(scope{kind, namespace})
	c.awaitFirstList(ctx, w, started.Add(firstListTime))
	state := w.state() // before the objects, which are then at least as recent
	if isDenied(state.Failure) {
		return nil, state.Failure
	}
	objects := slices.DeleteFunc(w.list(), func(o client.Object) bool { return namespace != "" && o.GetNamespace() != namespace })
	slices.SortFunc(objects, func(a, b client.Object) int {
		return cmp.Or(cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
	if state.IsCurrent() {
		c.confirmed = earlier(cmp.Or(c.confirmed, state.Confirmed), state.Confirmed)
		return objects, nil
	}
	c.isIncomplete = true
	if !started.Equal(c.started) { // the page's status is only about the permanent watches
		c.warn("the data from other namespaces is not up to date")
	}
	return objects, inspect.ErrNotCurrent
}

// awaitFirstList waits until a watch has objects or an error, but not beyond a deadline.
func (b *Backend) awaitFirstList(ctx context.Context, w *watched, deadline time.Time) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for ctx.Err() == nil {
		changed := b.Changed()
		if state := w.state(); !state.Confirmed.IsZero() || state.Failure != nil {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Lock implements inspect.Cache.
func (c *cache) Lock(key types.NamespacedName) *v1alpha1.DistLock {
	for _, o := range c.locks.list() {
		if client.ObjectKeyFromObject(o) == key {
			return o.(*v1alpha1.DistLock)
		}
	}
	return nil
}

// Observe implements inspect.Cache. The watches are not in step, so an orphan lasts only until the earliest of their confirmations.
func (c *cache) Observe(orphans sets.Set[diagnosis.Orphan]) map[diagnosis.Orphan]time.Duration {
	confirmed := earlier(c.confirmed, c.locks.state().Confirmed) // Lock does not count
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.sightings, func(_ diagnosis.Orphan, s sighting) bool { return time.Since(s.last) > maxSightingGap })
	lasted := map[diagnosis.Orphan]time.Duration{}
	for o := range orphans {
		first := cmp.Or(c.sightings[o].first, time.Now())
		c.sightings[o] = sighting{first: first, last: time.Now()}
		lasted[o] = confirmed.Sub(first)
	}
	return lasted
}
