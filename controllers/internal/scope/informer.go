package scope

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"
	toolscache "k8s.io/client-go/tools/cache"

	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// NewInformer is for cache.Options. Its informers omit the objects outside the scope. The objects of a namespace that
// enters or leaves appear to be added or deleted. The controller confirms every deletion with a live read.
func (s *Scope) NewInformer(source toolscache.ListerWatcher, kind runtime.Object, resync time.Duration, indexers toolscache.Indexers) toolscache.SharedIndexInformer {
	f := &filter{Scope: s, source: toolscache.ToListerWatcherWithContext(source), kind: kind, changed: make(chan struct{}, 1)}
	f.included = map[string]bool{}
	f.incomplete = sets.New[string]()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.filters = append(s.filters, f)
	return toolscache.NewSharedIndexInformer(&toolscache.ListWatch{ListWithContextFunc: f.list, WatchFuncWithContext: f.watch}, kind, resync, indexers)
}

// notifyFilters makes each informer apply a change of the scope. The caller holds s.mu.
func (s *Scope) notifyFilters() {
	for _, f := range s.filters {
		select {
		case f.changed <- struct{}{}:
		default:
		}
	}
}

// filter lists and watches only the objects in scope, for one informer.
type filter struct {
	*Scope
	source     toolscache.ListerWatcherWithContext
	kind       runtime.Object
	included   map[string]bool  // for each namespace with objects, whether the informer gets them; guarded by Scope.mu
	incomplete sets.Set[string] // the namespaces whose objects the informer lacks; guarded by Scope.mu
	changed    chan struct{}
}

func (f *filter) includes(o runtime.Object) bool {
	m, ok := o.(metav1.Object)
	if !ok || m.GetNamespace() == "" || f.ready == nil {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, decided := f.included[m.GetNamespace()]; !decided {
		f.included[m.GetNamespace()] = f.contains(m.GetNamespace())
	}
	if !f.included[m.GetNamespace()] {
		f.incomplete.Insert(m.GetNamespace())
	}
	return f.included[m.GetNamespace()]
}

// markComplete records that the informer has received the objects of all included namespaces.
func (f *filter) markComplete() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for namespace := range f.incomplete {
		if included, hasObjects := f.included[namespace]; included || !hasObjects {
			delete(f.incomplete, namespace)
		}
	}
}

// nextChange includes or excludes one namespace that has entered or left, and returns it. It returns "" if there is none.
func (f *filter) nextChange() (namespace string, entered bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for namespace, included := range f.included {
		if included != f.contains(namespace) {
			f.included[namespace] = !included
			f.incomplete.Insert(namespace)
			return namespace, !included
		}
	}
	return "", false
}

// reset waits until the scope is known, and prepares for a complete list.
func (f *filter) reset(ctx context.Context) error {
	if f.ready == nil {
		return nil
	}
	select {
	case <-f.ready:
	case <-ctx.Done():
		return ctx.Err()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.included)
	return nil
}

// each reads small pages, and calls visit with each stripped object. It returns the last page.
func (f *filter) each(ctx context.Context, o metav1.ListOptions, visit func(runtime.Object)) (runtime.Object, error) {
	o.Limit = objects.PageSize
	for {
		page, err := f.source.ListWithContext(ctx, o)
		if err != nil {
			return nil, err
		}
		err = meta.EachListItemWithAlloc(page, func(item runtime.Object) error {
			objects.Strip(item)
			visit(item)
			return nil
		})
		o.Continue = page.(metav1.ListInterface).GetContinue()
		if o.Continue == "" || err != nil {
			return page, err
		}
		o.ResourceVersion = ""
		o.ResourceVersionMatch = ""
	}
}

// list is the fallback if the API server can't stream the initial objects. It ignores the informer's resourceVersion,
// because the watch cache would then return all objects in one page.
func (f *filter) list(ctx context.Context, _ metav1.ListOptions) (runtime.Object, error) {
	if err := f.reset(ctx); err != nil {
		return nil, err
	}
	var kept []runtime.Object
	list, err := f.each(ctx, metav1.ListOptions{}, func(item runtime.Object) {
		if f.includes(item) {
			kept = append(kept, item)
		}
	})
	if err != nil {
		return nil, err
	}
	return list, meta.SetList(list, kept)
}

func (f *filter) watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	s := &stream{filter: f, version: o.ResourceVersion, events: make(chan watch.Event)}
	if o.SendInitialEvents != nil && *o.SendInitialEvents {
		s.version = ""
		if err := f.reset(ctx); err != nil {
			return nil, err
		}
	}
	source, err := f.source.WatchWithContext(ctx, o)
	if err != nil || f.ready == nil {
		return source, err
	}
	s.ProxyWatcher = watch.NewProxyWatcher(s.events)
	go s.run(ctx, source)
	return s.ProxyWatcher, nil
}

// stream is one filtered watch.
type stream struct {
	*filter
	*watch.ProxyWatcher
	events  chan watch.Event
	version string // of the last event; empty until the initial objects have been sent
}

func (s *stream) run(ctx context.Context, source watch.Interface) {
	defer close(s.events)
	defer source.Stop()
	var changed <-chan struct{} // nil until the initial objects have been sent
	for {
		if changed == nil && s.version != "" {
			changed = s.changed
			s.markComplete()
		}
		select {
		case <-s.StopChan():
			return
		case <-changed:
			if err := s.applyChanges(ctx); err != nil { // the informer lists everything instead
				s.send(watch.Error, new(apierrors.NewResourceExpired("applying a change of the scope: "+err.Error()).Status()))
				return
			}
		case e, ok := <-source.ResultChan():
			if !ok {
				return
			}
			s.forward(e)
		}
	}
}

// forward sends an event if its namespace is in scope. It sends every deletion, because a namespace can leave the
// scope before its objects are deleted.
func (s *stream) forward(e watch.Event) {
	m, ok := e.Object.(metav1.Object)
	endsInitialEvents := ok && e.Type == watch.Bookmark && m.GetAnnotations()[metav1.InitialEventsAnnotationKey] == "true"
	if ok && (s.version != "" || endsInitialEvents) {
		s.version = m.GetResourceVersion()
	}
	if e.Type == watch.Deleted || s.includes(e.Object) {
		s.send(e.Type, e.Object)
	}
}

// applyChanges sends an addition or deletion for each object of the namespaces that have entered or left. Relisting
// would be simpler, but the informer backs off first, which would delay every namespace.
func (s *stream) applyChanges(ctx context.Context) error {
	for namespace, entered := s.nextChange(); namespace != ""; namespace, entered = s.nextChange() {
		change := watch.Deleted
		if entered {
			change = watch.Added
		}
		exact := metav1.ListOptions{FieldSelector: "metadata.namespace=" + namespace, ResourceVersion: s.version, ResourceVersionMatch: metav1.ResourceVersionMatchExact}
		if _, err := s.each(ctx, exact, func(item runtime.Object) {
			if !entered {
				objects.MarkOutOfScope(item.(metav1.Object))
			}
			s.send(change, item)
		}); err != nil {
			return err
		}
		bookmark := s.kind.DeepCopyObject() // the next watch resumes from here, not from an old object's version
		bookmark.(metav1.Object).SetResourceVersion(s.version)
		s.send(watch.Bookmark, bookmark) // once it is received, the last object has been indexed
		s.markComplete()
	}
	return nil
}

func (s *stream) send(change watch.EventType, o runtime.Object) {
	select {
	case s.events <- watch.Event{Type: change, Object: o}:
	case <-s.StopChan():
	}
}
