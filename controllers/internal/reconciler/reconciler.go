// Package reconciler reconciles one lock at a time: it reads a snapshot, lets package protocol decide, stores the
// decision, applies it to Jobs and claims, and reports it. Each subject has a file with its reads and its writes.
// The package needs no manager, so the simulator can run it too.
package reconciler

import (
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/controllers/internal/keys"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/report"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/serverclock"
)

// Reconciler reconciles locks for one replica. It is safe for concurrent use for different locks.
type Reconciler struct {
	Cluster *Cluster
	Index   *queue.Index
	Tracker *tracker.Tracker
	Keys    *keys.Index
	Metrics *metrics.Collector
	Pods    *HolderPodWatcher
	Server  *serverclock.Clock
	Hubs    *hub.Hubs
	// InScope reports whether the controller serves a namespace.
	InScope func(namespace string) bool
	// IsEntering reports whether a namespace is in scope but can't be served yet.
	IsEntering func(namespace string) bool
	// Backoff blocks for at least d before a conflicting write is retried. By default it adds jitter.
	Backoff func(d time.Duration)
	// OnSkip is called when a CronJob's run was skipped because its lock was held. It must not block.
	OnSkip func(lock *v1alpha1.DistLock, cronJob string, created time.Time)
	// Wake enqueues a lock without delay. It must not block.
	Wake func(lock types.NamespacedName)

	reported   *events.Deduplicator
	reporter   *report.Reporter
	hubWorkers *hubWorkers
}

// New returns a Reconciler that has observed nothing yet. Set Pods, Server, Hubs and Wake before using it.
func New(c *Cluster) *Reconciler {
	index, reported := queue.NewIndex(), events.NewDeduplicator(c.Leads)
	return &Reconciler{
		Cluster: c, Index: index, Tracker: tracker.New(c.Clock), Keys: keys.NewIndex(), Metrics: metrics.New(c.Clock, c.Leads),
		InScope: func(string) bool { return true }, IsEntering: func(string) bool { return false },
		OnSkip:   func(*v1alpha1.DistLock, string, time.Time) {},
		Backoff:  func(d time.Duration) { <-time.After(wait.Jitter(d, 0.5)) },
		reported: reported, hubWorkers: newHubWorkers(),
		reporter: &report.Reporter{Events: c.Events, Live: c.Live, Clock: c.Clock, Index: index, Reported: reported},
	}
}

// enteringPollInterval is how often a lock is checked while it waits for a namespace to enter the scope.
const enteringPollInterval = 500 * time.Millisecond

// Reconcile serves one lock. It returns the time until the next deadline, or zero if there is none.
func (r *Reconciler) Reconcile(ctx context.Context, key types.NamespacedName) (time.Duration, error) {
	inScope := r.InScope(key.Namespace)
	entering := inScope && r.IsEntering(key.Namespace)
	if inScope && !entering && r.needsHub(ctx, key) && !r.hubWorkers.admit(key) {
		return 0, nil
	}
	defer r.hubWorkers.release(key, r.Wake)
	if entering {
		return enteringPollInterval, nil
	}
	if !inScope {
		r.Metrics.SetMissingLock(key, 0)
		r.Pods.Follow(key, nil) //nolint:contextcheck // it starts nothing
		return 0, nil
	}
	after, err := r.reconcile(ctx, key)
	r.Metrics.SetProblem(key, metrics.ReconcileFailing, err != nil)
	if lock := (&v1alpha1.DistLock{}); IsRejection(err) && !errors.Is(err, errJobUpdate) && r.Cluster.Client.Get(ctx, key, lock, client.DisableReadYourWritesConsistency) == nil {
		r.reporter.WriteRejected(lock, err)
	}
	return after, err
}

func (r *Reconciler) reconcile(ctx context.Context, key types.NamespacedName) (time.Duration, error) {
	d, err := r.decide(ctx, r.Cluster.Client, key)
	for retries := conflictBackoff; isStale(err) && retries.Steps > 0; {
		r.Backoff(retries.Step())
		d, err = r.decide(ctx, r.Cluster.Live, key) // after a conflict the cache may lag
	}
	// If no hub worker is free, the lock has only just moved to its hub, so there is nothing to apply yet.
	if err != nil || d.Hub.Hub != nil && !r.hubWorkers.admit(key) {
		return 0, err
	}
	r.Metrics.SetMissingLock(key, d.missingLockWaiters(d.Effects))
	r.Metrics.SetProblem(key, metrics.UnknownHub, errors.Is(d.Hub.Err, hub.ErrUnknown))
	afterMove := r.cleanUpFormerHubs(ctx, d)
	if d.Stored == nil {
		r.Pods.Follow(key, nil) //nolint:contextcheck // it starts nothing
		return afterMove, nil
	}
	afterApply, err := r.applyAndReport(ctx, d)
	if err != nil {
		return 0, err
	}
	untilIdle, err := r.deleteIdleKey(ctx, d)
	return protocol.Soonest(d.Effects.RequeueAfter, d.RecheckAfter, afterMove, afterApply, untilIdle), err
}

// decision is a snapshot and what was decided from it.
type decision struct {
	snapshot
	Effects protocol.Effects
	// Stored is the lock after the decision, or nil if there was nothing to decide.
	Stored *v1alpha1.DistLock
	// Written reports whether this reconcile wrote Stored. Its holds are then newer than the snapshot's Jobs and claims.
	Written bool
	// Blocker is known only on the leader.
	Blocker report.Blocker
}

// decide reads a snapshot, with the lock from the given reader, decides, and stores the decision.
func (r *Reconciler) decide(ctx context.Context, locks client.Reader, key types.NamespacedName) (*decision, error) {
	l, err := r.readHolders(ctx, locks, key)
	if err == nil {
		err = r.renewHoldsAtHub(ctx, l)
	}
	if err != nil {
		return nil, err
	}
	s, err := r.readWaiters(ctx, l)
	if err == nil && s.KeyToCreate != nil {
		s, err = r.createKey(ctx, s)
	}
	if err == nil && s.Lock != nil {
		s, err = r.syncWithHub(ctx, s)
	}
	if err != nil || s.Lock == nil {
		return &decision{snapshot: s}, err
	}
	next, effects := protocol.Decide(s.State, s.Observed, r.Cluster.Clock.Now())
	if s, err = r.followParent(ctx, s, effects); err != nil {
		return nil, err
	}
	if s.State.Outdated {
		next, effects = protocol.Decide(s.State, s.Observed, r.Cluster.Clock.Now())
	}
	r.Metrics.RecordRevocations(s.Lock, effects.Revoked, s.Observed.Holds)
	stored, err := r.store(ctx, s.Lock, next.Attribute(s.attributions()))
	return &decision{snapshot: s, Effects: effects, Stored: stored, Written: stored != s.Lock}, r.Metrics.CountConflict(err)
}

// applyAndReport applies a decision and reports it. It returns the delay until the next retry or report.
func (r *Reconciler) applyAndReport(ctx context.Context, d *decision) (time.Duration, error) {
	afterMultiLocks, multiLockErr := r.commitMultiLocks(ctx, d, d.Effects.MultiLocks)
	report.LogDecisions(ctx, d.Key, d.Effects)
	var afterDiagnosis, afterHubReport, afterReport time.Duration
	if r.Cluster.Leads() {
		d.Blocker, afterDiagnosis = r.findBlocker(ctx, d)
		afterHubReport = r.reporter.HubState(d.view())
	}
	if r.reporter.ReportPauseChange(d.view()) {
		r.Wake(d.Key) // to report it to all waiters
	}
	r.Metrics.RecordDecision(metrics.Decision{
		Lock: d.Stored, Effects: d.Effects, MoreWaiting: d.Observed.MoreWaiting, WaitingFor: string(d.Blocker.Reason),
		JobExists: func(uid types.UID) bool { return d.Jobs[uid] != nil },
	})
	r.watchHolderPods(d) //nolint:contextcheck // the watches outlive this reconcile
	afterApply, err := r.apply(ctx, d)
	if err := r.reporter.Report(ctx, d.view(), d.Effects); err != nil { // this must not delay a deadline
		log.FromContext(ctx).Error(err, "can't report to the waiting Jobs; retrying soon")
		afterReport = PollInterval
	}
	return protocol.Soonest(afterMultiLocks, afterDiagnosis, afterHubReport, afterApply, afterReport), errors.Join(err, multiLockErr)
}

func (d *decision) view() report.View {
	return report.View{
		Key: d.Key, Lock: d.Stored, State: d.State, Jobs: d.Jobs, Claims: d.Claims, Pause: d.Pause, Blocker: d.Blocker,
		Remedy: d.Remedy, BadRequests: d.BadRequests, HubErr: d.Hub.Err, HubStops: d.Hub.stops,
	}
}

// conflictBackoff spaces the retries after a conflict. A busy lock changes every few milliseconds, so most writes
// conflict. One must succeed before the stored queue is empty, because only the controller refills it.
var conflictBackoff = wait.Backoff{Steps: 9, Duration: 2 * time.Millisecond, Factor: 1.5}

func isStale(err error) bool {
	return apierrors.IsConflict(err) || errors.Is(err, ErrStale)
}

// store is the controller's only writer of a lock's status. It fails if the lock has changed since it
// was read (rule: one way to write). It returns the stored lock, or read itself if nothing was written.
// It also rewrites a malformed status, which older replicas and clients can't decode.
func (r *Reconciler) store(ctx context.Context, read *v1alpha1.DistLock, next protocol.State) (*v1alpha1.DistLock, error) {
	if !next.Differs(protocol.State{Status: read.Status}) && read.Status.Malformed == "" {
		return read, nil
	}
	lock := read.DeepCopy()
	lock.Status = next.Status
	err := r.Cluster.Client.Status().Update(ctx, lock)
	if apierrors.IsInvalid(err) {
		err = protocol.ExplainInvalid(next.Status, err)
	}
	if err != nil {
		return read, fmt.Errorf("writing the status of DistLock %s/%s: %w", read.Namespace, read.Name, err)
	}
	return lock, nil
}
