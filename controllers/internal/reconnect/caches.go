package reconnect

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	toolscache "k8s.io/client-go/tools/cache"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// NewInformerFunc is the type of cache.Options.NewInformer.
type NewInformerFunc = func(toolscache.ListerWatcher, runtime.Object, time.Duration, toolscache.Indexers) toolscache.SharedIndexInformer

// Caches tracks which caches are behind. A cache is behind from when its watch breaks until it has reached a
// resourceVersion that the API server reported afterwards. The zero value is ready, and safe for concurrent use.
type Caches struct {
	mu     sync.Mutex
	byKind map[reflect.Type][]*progress
}

// Track returns a constructor whose informers reconnect promptly, and are tracked.
func (c *Caches) Track(newInformer NewInformerFunc) NewInformerFunc {
	return func(source toolscache.ListerWatcher, kind runtime.Object, resync time.Duration, indexers toolscache.Indexers) toolscache.SharedIndexInformer {
		p := &progress{source: toolscache.ToListerWatcherWithContext(source)}
		informer := newInformer(Promptly(&toolscache.ListWatch{ListWithContextFunc: p.list, WatchFuncWithContext: p.watch}), kind, resync, indexers)
		p.store = informer.GetStore()
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.byKind == nil {
			c.byKind = map[reflect.Type][]*progress{}
		}
		c.byKind[reflect.TypeOf(kind)] = append(c.byKind[reflect.TypeOf(kind)], p)
		return informer
	}
}

// IsBehind reports whether the cache of a kind may lack changes from before its watch was last interrupted.
func (c *Caches) IsBehind(kind runtime.Object) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.byKind[reflect.TypeOf(kind)], (*progress).isBehind)
}

// progress follows the requests of one informer, which sends them one at a time.
type progress struct {
	source toolscache.ListerWatcherWithContext
	store  toolscache.Store

	mu          sync.Mutex
	interrupted bool   // the watch has broken, and the API server has reported no version since
	target      string // the version that the store must reach; empty once it has
}

func (p *progress) isBehind() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.target != "" && hasReached(p.store.LastStoreSyncResourceVersion(), p.target) {
		p.target = ""
	}
	return p.interrupted || p.target != ""
}

// hasReached reports whether a resourceVersion is at least the target. It is false if either is not a number.
func hasReached(version, target string) bool {
	current, currentErr := protocol.ParseVersion(version)
	wanted, wantedErr := protocol.ParseVersion(target)
	return currentErr == nil && wantedErr == nil && current >= wanted
}

func (p *progress) interrupt() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.interrupted = true
}

func (p *progress) isInterrupted() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.interrupted
}

// list takes the version of a consistent list as the target.
func (p *progress) list(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	list, err := p.source.ListWithContext(ctx, o)
	if err != nil || o.ResourceVersion != "" || o.Continue != "" {
		return list, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.interrupted = false
	p.target = list.(metav1.ListInterface).GetResourceVersion()
	return list, nil
}

// watch first asks for the current version if the previous watch was interrupted. An open watch proves nothing,
// because it starts by replaying the past.
func (p *progress) watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	if p.isInterrupted() {
		if _, err := p.list(ctx, metav1.ListOptions{Limit: 1}); err != nil {
			return nil, err
		}
	}
	w := &trackedWatch{onBreak: p.interrupt}
	if o.TimeoutSeconds != nil {
		w.timeout = time.Now().Add(time.Duration(*o.TimeoutSeconds) * time.Second)
	}
	var err error
	if w.Interface, err = p.source.WatchWithContext(ctx, o); err != nil {
		p.interrupt()
		return nil, err
	}
	return w, nil
}

// timeoutTolerance is how long after its timeout a healthy watch has ended.
const timeoutTolerance = time.Second

// trackedWatch reports its end as a break, unless the API server has ended it on schedule, as it does every few minutes.
type trackedWatch struct {
	watch.Interface
	timeout time.Time
	onBreak func()
	stopped sync.Once
}

// Stop implements watch.Interface. An informer calls it as soon as the watch has ended, and can call it again later.
func (w *trackedWatch) Stop() {
	w.stopped.Do(func() {
		late := time.Since(w.timeout)
		if late < 0 || late > timeoutTolerance {
			w.onBreak()
		}
	})
	w.Interface.Stop()
}
