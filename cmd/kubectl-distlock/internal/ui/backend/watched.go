package backend

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// retryBackoff is the backoff after a failed list or watch.
var retryBackoff = wait.Backoff{Duration: time.Second, Factor: 1.5, Steps: 5, Jitter: 0.1}

// watched caches the objects of one kind.
type watched struct {
	cache.Store
	changed func()
	match   func(metav1.Object) bool

	mu     sync.Mutex
	listed bool      // the initial list has completed
	failed error     // the error of the last request
	since  time.Time // the first error since the last success
}

// watch keeps the objects that match until ctx ends. It signals each change, including a change in
// the API server's availability.
func (b *Backend) watch(ctx context.Context, kind client.Object, list client.ObjectList, match func(metav1.Object) bool, where ...client.ListOption) *watched {
	w := &watched{Store: cache.NewStore(cache.MetaNamespaceKeyFunc), changed: b.change, match: match}
	c, in := b.client, (&client.ListOptions{Namespace: b.namespace}).ApplyOptions(where)
	discard := logr.Discard()
	reflector := cache.NewReflectorWithOptions(listFirst{&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			found := list.DeepCopyObject().(client.ObjectList)
			err := c.List(ctx, found, in, &client.ListOptions{Raw: &o, Limit: o.Limit, Continue: o.Continue})
			w.recordResult(err)
			return found, err
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			found, err := c.Watch(ctx, list.DeepCopyObject().(client.ObjectList), in, &client.ListOptions{Raw: &o})
			w.recordResult(err)
			return found, err
		},
	}}, kind, w, cache.ReflectorOptions{Backoff: &retryBackoff, Logger: &discard})
	go reflector.RunWithContext(klog.NewContext(ctx, discard))
	return w
}

// listFirst makes a reflector begin with a list. It would otherwise stream the existing objects through a watch, and wait for
// the bookmark that ends them, which some access proxies drop.
type listFirst struct{ *cache.ListWatch }

// IsWatchListSemanticsUnSupported is called by the reflector.
func (listFirst) IsWatchListSemanticsUnSupported() bool { return true }

func (w *watched) recordResult(err error) {
	w.mu.Lock()
	if err != nil && w.failed == nil {
		w.since = time.Now()
	}
	changed := (err == nil) != (w.failed == nil)
	w.failed = err
	w.mu.Unlock()
	if changed {
		w.changed()
	}
}

// state returns whether the objects are known, and the error of the last request.
func (w *watched) state() (listed bool, since time.Time, failed error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.listed, w.since, w.failed
}

func (w *watched) isCurrent() bool {
	listed, _, err := w.state()
	return listed && err == nil
}

// Add implements cache.Store.
func (w *watched) Add(o any) error { return w.Update(o) }

// Update replaces an object.
func (w *watched) Update(o any) error {
	defer w.changed()
	if !w.match(o.(metav1.Object)) {
		return w.Store.Delete(o)
	}
	return w.Store.Update(o)
}

// Delete removes an object.
func (w *watched) Delete(o any) error {
	defer w.changed()
	return w.Store.Delete(o)
}

// Replace implements cache.Store.
func (w *watched) Replace(all []any, version string) error {
	defer w.changed()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.listed = true
	return w.Store.Replace(slices.DeleteFunc(all, func(o any) bool { return !w.match(o.(metav1.Object)) }), version)
}
