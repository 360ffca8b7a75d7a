package simulation

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// informer is a lagging cache of one kind. As in client-go, an event is transformed and cached
// first, and reaches the handler later. Events of one kind stay in order.
type informer struct {
	world     *world
	process   *process
	kind      string
	namespace string      // empty for all namespaces
	name      string      // empty for all names
	stopped   func() bool // nil if it never stops
	transform func(client.Object)
	handle    func(before client.Object, c change)

	cache     store
	version   int64
	ownWrites map[types.NamespacedName]int64
	inFlight  []change
	unhandled []func()
	busyUntil time.Duration // no new event is delivered earlier
}

// watch fills an informer's cache and subscribes it to later changes.
func (c *cluster) watch(i *informer) *informer {
	i.world, i.cache, i.ownWrites = c.world, store{}, map[types.NamespacedName]int64{}
	for _, o := range c.list(i.kind, client.InNamespace(i.namespace)) {
		if i.name == "" || i.name == o.GetName() {
			i.receive(change{object: o})
		}
	}
	i.version = c.version
	c.informers = append(c.informers, i)
	return i
}

func (i *informer) send(c change) {
	if i.process.crashed || kindOf(c.object) != i.kind || i.namespace != "" && i.namespace != c.object.GetNamespace() {
		return
	}
	if i.name != "" && i.name != c.object.GetName() {
		return
	}
	w := i.world
	i.inFlight = append(i.inFlight, c)
	i.busyUntil = max(i.busyUntil, w.now+w.latency())
	if w.plan != nil {
		w.plan.send(i, c)
	}
	w.after(i.busyUntil-w.now, i.process, func() { i.receive(popFront(&i.inFlight)) })
}

func (i *informer) receive(c change) {
	if i.transform != nil {
		c.object = clone(c.object)
		i.transform(c.object)
	}
	before := i.cache.apply(c)
	i.version = objects.VersionOf(c.object)
	i.unhandled = append(i.unhandled, func() { i.handle(before, c) })
	i.world.after(i.world.randomDuration(time.Millisecond), i.process, func() { popFront(&i.unhandled)() })
}

// read returns a cached object once the cache includes the process's own writes to it, unless an option says not
// to wait for them.
func (i *informer) read(ctx context.Context, key types.NamespacedName, like client.Object, opts ...client.GetOption) (client.Object, error) {
	if slices.Contains(opts, client.GetOption(client.DisableReadYourWritesConsistency)) {
		return i.cache.get(key, like)
	}
	for pause := time.Millisecond; i.version < i.ownWrites[key]; pause = min(2*pause, time.Second) {
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= 0 {
			return nil, context.DeadlineExceeded
		}
		i.world.sleep(pause)
	}
	return i.cache.get(key, like)
}

func popFront[T any](fifo *[]T) T {
	first := (*fifo)[0]
	*fifo = (*fifo)[1:]
	return first
}
