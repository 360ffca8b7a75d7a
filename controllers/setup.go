package controllers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/selection"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/engine"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/finish"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/history"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/controllers/internal/policies"
	"github.com/distlock-dev/distlock/controllers/internal/scope"
	"github.com/distlock-dev/distlock/controllers/internal/sweep"
)

// New returns a Reconciler that has seen nothing yet. It is equivalent to &Reconciler{Clock: clk}.
func New(clk clock.PassiveClock) *Reconciler {
	r := &Reconciler{Clock: clk}
	r.initialize()
	return r
}

// initialize creates the internal state on first use, so that a struct literal works like New.
func (r *Reconciler) initialize() {
	if r.engine != nil {
		return
	}
	if r.Clock == nil {
		r.Clock = clock.RealClock{}
	}
	r.Cluster = &gather.Cluster{Clock: clockField{r}, Live: liveField{r}, Events: eventsField{r}}
	r.engine, r.scope = engine.New(r.Cluster), &scope.Scope{}
	r.engine.InScope = r.scope.Contains
}

// Metrics returns the metrics of this process. Register them once.
func (r *Reconciler) Metrics() prometheus.Collector {
	r.initialize()
	return r.engine.Metrics
}

// CacheOptions returns the cache options for the manager of this Reconciler. Use them for
// no other one. Of all Jobs and pods, the cache keeps only those that the gate has marked,
// and only the fields that the controller reads.
func (r *Reconciler) CacheOptions() cache.Options {
	r.initialize()
	gated := labels.NewSelector()
	if marked, err := labels.NewRequirement(v1alpha1.GatedLabel, selection.Exists, nil); err == nil { // it is valid
		gated = gated.Add(*marked)
	}
	return cache.Options{NewInformer: r.scope.NewInformer, DefaultTransform: policies.StripOther, ByObject: map[client.Object]cache.ByObject{
		&batchv1.Job{}:        {Label: gated, Transform: r.engine.Transform},
		&corev1.Pod{}:         {Label: gated, Transform: r.engine.Transform},
		&v1alpha1.LockClaim{}: {Transform: r.engine.Transform},
		&v1alpha1.DistLock{}:  {Transform: r.engine.Transform},
	}}
}

// ClientOptions make each read from the cache wait until the cache shows this process's own
// writes.
func ClientOptions() client.Options {
	return client.Options{Cache: &client.CacheOptions{EnableReadYourWritesConsistency: new(true)}}
}

// SetupWithManager adds the controller to a manager that was made with CacheOptions and
// ClientOptions. It runs on every replica.
func (r *Reconciler) SetupWithManager(ctx context.Context, mgr ctrl.Manager) error {
	r.initialize()
	api, err := kubernetes.NewForConfigAndClient(mgr.GetConfig(), mgr.GetHTTPClient())
	if err != nil {
		return err
	}
	recorder := events.NewRecorder(api.EventsV1(), mgr.GetScheme(), r.Clock)
	if err := errors.Join(mgr.Add(recorder), finish.AddTo(mgr, recorder), mgr.Add(deletedBeforeStart{r.engine.Reader})); err != nil {
		return err
	}
	r.Client, r.Live, r.Events, r.Elected = mgr.GetClient(), mgr.GetAPIReader(), recorder, mgr.Elected()
	r.Cluster.Client = &clientField{r.Client, r}
	r.engine.Pods = gather.NewPodEnds(ctx, api)
	r.engine.Hubs = hub.New(ctx, r.HubsDir, r.engine.Identity, r.Leads, r.engine.HeldFrom)
	r.engine.Metrics.Hubs = func() map[string]bool { return r.engine.Hubs.Reachable(ctx, mgr.GetCache()) }
	if err := mgr.Add(r.engine.Hubs); err != nil {
		return err
	}
	if r.engine.Server, err = gather.NewServerClock(r.Clock, mgr.GetConfig(), mgr.GetHTTPClient()); err != nil {
		return err
	}
	if err := addIndexes(ctx, mgr.GetFieldIndexer()); err != nil {
		return fmt.Errorf("indexing the cache: %w", err)
	}
	if r.histories, err = history.AddTo(mgr, r.Clock, r.Leads); err != nil {
		return err
	}
	r.engine.Keys.Max, r.engine.Keys.Retention, r.engine.Metrics.Keys = r.MaxKeys, r.KeyRetention, r.engine.Keys.Usage
	r.engine.Metrics.OnHolds = r.histories.Observe
	if err := r.engine.Metrics.Watch(ctx, mgr); err != nil {
		return err
	}
	return ctrl.NewControllerManagedBy(mgr).
		Named("distlock").
		Watches(&v1alpha1.DistLock{}, r.engine.OnLocks()). //nolint:contextcheck // it reads the cache
		Watches(&v1alpha1.LockClaim{}, r.engine.OnClaims()).
		Watches(&batchv1.Job{}, r.engine.OnJobs()).
		Watches(&corev1.Pod{}, r.engine.OnPods()).
		WatchesRawSource(source.Channel(r.engine.Pods.Woken, &handler.EnqueueRequestForObject{})).
		WatchesRawSource(source.Channel(r.engine.Hubs.Woken, &handler.EnqueueRequestForObject{})).
		WatchesRawSource(source.Func(r.onElection)).
		WithOptions(controller.Options{
			MaxConcurrentReconciles: engine.Workers,
			RateLimiter:             workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](5*time.Millisecond, gather.MaxBackoff),
			NewQueue:                r.newQueue,
			NeedLeaderElection:      new(false),
			ReconciliationTimeout:   time.Minute, // a request that hangs must not take a worker for ever
		}).
		Complete(r)
}

func addIndexes(ctx context.Context, to client.FieldIndexer) error {
	return errors.Join(
		to.IndexField(ctx, &corev1.Pod{}, gather.StuckIndex, gather.StuckPodOf),
		to.IndexField(ctx, &v1alpha1.DistLock{}, gather.SessionIndex, gather.SessionsOf),
		to.IndexField(ctx, &v1alpha1.DistLock{}, gather.OrdinaryIndex, gather.IsOrdinary),
	)
}

// WriteRest returns when the last histories of locks are written, or after some seconds. Call it when
// the manager has ended, before the process does: another replica may lead by then.
func (r *Reconciler) WriteRest() { r.histories.Wait() }

// PolicyWatch tells people when the policies that gate Jobs are missing or were changed.
type PolicyWatch = policies.Watch

// WatchPolicies adds two things to a manager that was made with CacheOptions: a watch on
// the policies, and a sweep that puts the Jobs that they missed behind their lock.
// Reconcile then waits for the sweep, and serves only the namespaces that the policies select.
// The events are about the given object, which should
// be one that an operator looks at. If it is an ObjectReference, it also says in which
// namespace the controller runs. Otherwise, this is v1alpha1.ControllerNamespace.
func (r *Reconciler) WatchPolicies(ctx context.Context, mgr ctrl.Manager, about runtime.Object) (*PolicyWatch, error) {
	r.initialize()
	namespace := v1alpha1.ControllerNamespace
	if self, ok := about.(*corev1.ObjectReference); ok {
		namespace = self.Namespace
	}
	s, err := sweep.New(ctx, mgr, r.engine.Applier, namespace, about)
	if err != nil {
		return nil, err
	}
	r.sweeper, r.scope.OnEnter = s, s.Rescan
	return s.Policies, errors.Join(r.scope.Follow(ctx, mgr.GetConfig()), mgr.Add(s))
}
