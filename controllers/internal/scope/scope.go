// Package scope tracks which namespaces the controller serves, and keeps the others out of its caches.
package scope

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/controllers/internal/reconnect"
)

// +kubebuilder:rbac:groups="",resources=namespaces,verbs=list;watch

// Scope is the set of namespaces that the selector of policy.ScopeBinding matches. Until Follow is called, it
// contains every namespace. It is safe for concurrent use.
type Scope struct {
	// OnEnter is called when an existing namespace enters. It must be set before Follow, and must neither block
	// nor use the Scope.
	OnEnter func()

	ready chan struct{} // closed when the scope is known; nil without Follow

	mu         sync.Mutex
	selector   labels.Selector       // nil selects all
	namespaces map[string]labels.Set // empty until there is a selector
	filters    []*filter
	entries    int            // the total number of times that namespaces have entered
	unscanned  map[string]int // for each namespace that awaits a scan, the value of entries when it entered
}

// Contains reports whether a namespace is in scope. If there is a selector, an unknown namespace is out of scope.
func (s *Scope) Contains(namespace string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.contains(namespace)
}

// IsEntering reports whether a namespace is in scope, but its objects are not all cached and scanned yet. A grant
// could then overtake a waiter, or overlap a running Job.
func (s *Scope) IsEntering(namespace string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.contains(namespace) &&
		(s.unscanned[namespace] > 0 || slices.ContainsFunc(s.filters, func(f *filter) bool { return f.incomplete.Has(namespace) }))
}

// StartScan returns a function that marks the namespaces that have entered so far as scanned.
func (s *Scope) StartScan() (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.entries
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		maps.DeleteFunc(s.unscanned, func(_ string, entry int) bool { return entry <= last })
	}
}

func (s *Scope) enter(namespace string) {
	s.entries++
	s.unscanned[namespace] = s.entries
	s.OnEnter()
}

func (s *Scope) contains(namespace string) bool {
	if s.selector == nil {
		return true
	}
	set, known := s.namespaces[namespace]
	return known && s.selector.Matches(set)
}

// Follow watches the scope until ctx ends. Call it before the caches start. While the binding is missing, the
// last selector applies. Namespaces are watched only once there is a selector.
func (s *Scope) Follow(ctx context.Context, config *rest.Config) error {
	api, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	meta, err := metadata.NewForConfig(config)
	if err != nil {
		return err
	}
	s.ready = make(chan struct{})
	s.namespaces = map[string]labels.Set{}
	s.unscanned = map[string]int{}
	watchNamespaces := sync.OnceFunc(func() { s.watchNamespaces(ctx, meta) })
	update := func(o any) {
		selector, err := metav1.LabelSelectorAsSelector(policy.ScopeOf(o.(*admissionregistrationv1.ValidatingAdmissionPolicyBinding)))
		if err != nil { // the API server validates it
			log.FromContext(ctx).Error(err, "Ignoring an invalid namespace selector", "binding", policy.ScopeBinding)
			return
		}
		if selector.Empty() {
			selector = nil
		} else {
			watchNamespaces()
		}
		s.setSelector(selector)
	}
	_, bindings := toolscache.NewInformerWithOptions(toolscache.InformerOptions{
		ListerWatcher: reconnect.Promptly(toolscache.NewListWatchFromClient(api.AdmissionregistrationV1().RESTClient(), "validatingadmissionpolicybindings", "",
			fields.OneTermEqualSelector(metav1.ObjectNameField, policy.ScopeBinding))),
		ObjectType: &admissionregistrationv1.ValidatingAdmissionPolicyBinding{},
		Handler:    toolscache.ResourceEventHandlerFuncs{AddFunc: update, UpdateFunc: func(_, o any) { update(o) }},
	})
	go bindings.RunWithContext(ctx)
	go func() {
		if toolscache.WaitFor(ctx, "", bindings.HasSyncedChecker()) {
			close(s.ready)
		}
	}()
	return nil
}

// watchNamespaces returns when the existing namespaces are known.
func (s *Scope) watchNamespaces(ctx context.Context, api metadata.Interface) {
	namespaces := api.Resource(corev1.SchemeGroupVersion.WithResource("namespaces"))
	informer := reconnect.NewInformer(&toolscache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			return namespaces.List(ctx, o)
		},
		WatchFuncWithContext: namespaces.Watch,
	}, &metav1.PartialObjectMetadata{}, 0, nil)
	_ = informer.SetTransform(func(o any) (any, error) { // fails only after the start
		m := o.(*metav1.PartialObjectMetadata)
		m.Annotations = nil
		m.ManagedFields = nil
		return m, nil
	})
	update := func(o any) {
		m := o.(*metav1.PartialObjectMetadata)
		s.setLabels(m.Name, m.Labels)
	}
	handler, _ := informer.AddEventHandler(toolscache.ResourceEventHandlerFuncs{ // fails only after the end
		AddFunc: update, UpdateFunc: func(_, o any) { update(o) },
		DeleteFunc: func(o any) {
			name, _ := toolscache.DeletionHandlingMetaNamespaceKeyFunc(o)
			s.forget(name)
		},
	})
	go informer.RunWithContext(ctx)
	toolscache.WaitFor(ctx, "", handler.HasSyncedChecker())
}

// setLabels records the labels of a namespace.
func (s *Scope) setLabels(name string, set labels.Set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.namespaces[name]
	before := s.contains(name)
	s.namespaces[name] = set
	if before == s.contains(name) {
		return
	}
	s.notifyFilters()
	if known && !before {
		s.enter(name)
	}
}

func (s *Scope) setSelector(selector labels.Selector) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if reflect.DeepEqual(selector, s.selector) {
		return
	}
	outside := slices.DeleteFunc(slices.Collect(maps.Keys(s.namespaces)), s.contains)
	s.selector = selector
	s.notifyFilters()
	for _, name := range outside {
		if s.contains(name) {
			s.enter(name)
		}
	}
}

func (s *Scope) forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.namespaces, name)
	for _, f := range s.filters {
		delete(f.included, name)
		delete(f.incomplete, name)
	}
}
