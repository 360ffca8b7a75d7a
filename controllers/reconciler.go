// Package controllers has the controller of DistLock. Each reconcile serves one lock: it
// reads what the cluster shows of the lock, its Jobs and its claims, lets internal/protocol
// decide, and writes the lock's status once. Only then it updates Jobs and claims, and
// tells people.
package controllers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	clientevents "k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/controllers/internal/apply"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/history"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/controllers/internal/sweep"
	"github.com/distlock-dev/distlock/controllers/internal/tell"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Reconciler keeps the status of each lock, and the Jobs and claims that name it, up to
// date. It is safe for concurrent use for different locks.
type Reconciler struct {
	// Cluster provides Elected and Leads. Its other fields forward to the fields below.
	*gather.Cluster

	// Client writes, and reads from a cache that includes this process's own writes.
	// SetupWithManager sets it, like Live and Events; wrap them before the manager starts.
	Client client.Client
	// Live reads from the API server.
	Live client.Reader
	// Clock provides timestamps and measures observed durations. Defaults to the system clock.
	Clock clock.PassiveClock
	// Events records Kubernetes events.
	Events clientevents.EventRecorder

	// HubsDir is the folder with the kubeconfigs of the hubs (see v1alpha1.Hub), each in a file with the
	// name of the hub. Set it before SetupWithManager. By default, there are no hubs.
	HubsDir string

	reader    *gather.Reader
	applier   *apply.Applier
	teller    *tell.Teller
	metrics   *metrics.Collector
	histories *history.Recorder
	sweeper   *sweep.Sweeper // nil without WatchPolicies

	unwanted *rate.Limiter // for locks whose session is over, and that nobody wants
}

// +kubebuilder:rbac:groups=distlock.dev,resources=distlocks,verbs=get;list;watch;create;delete
// +kubebuilder:rbac:groups=distlock.dev,resources=distlocks/status,verbs=update
// +kubebuilder:rbac:groups=distlock.dev,resources=lockclaims,verbs=get;list;watch;delete
// +kubebuilder:rbac:groups=distlock.dev,resources=lockclaims/status,verbs=update
// +kubebuilder:rbac:groups=batch,resources=jobs,verbs=get;list;watch;patch;delete
// +kubebuilder:rbac:groups=batch,resources=jobs/status,verbs=patch
// +kubebuilder:rbac:groups="",resources=pods,verbs=list;watch
// +kubebuilder:rbac:groups=events.k8s.io,resources=events,verbs=list;create

// Reconcile serves one lock: it gathers, decides, writes once, applies and tells. It runs
// again when the next deadline is due. Everything else wakes it by a watch.
func (r *Reconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var (
		locks   client.Reader = r.reader.Client
		g       gather.Facts
		effects protocol.Effects
	)
	if err := r.sweeper.AwaitSweep(ctx); err != nil {
		return ctrl.Result{}, err
	}
	err := retry.OnError(afterConflict, mustDecideAgain, func() (err error) {
		if g, err = r.reader.Gather(ctx, locks, req.NamespacedName); err != nil || g.Lock == nil {
			return err
		}
		locks = r.Live // after a conflict the cache may lag
		if err := r.makeLock(ctx, &g); err != nil {
			return err
		}
		var next protocol.State
		next, effects = protocol.Decide(g.State, g.Observed, r.Clock.Now())
		r.metrics.NoteRevocations(g.Lock, effects.Revoked, g.Observed.Holds)
		return r.metrics.CountConflict(r.write(ctx, &g, next))
	})
	if err != nil {
		return ctrl.Result{}, err
	}
	elsewhere, err := r.applier.GiveUpElsewhere(ctx, &g)
	if err != nil {
		log.FromContext(ctx).Error(err, "can't give up what this cluster had at a hub; trying again soon")
		elsewhere = gather.UnwatchedPause
	}
	if g.Lock == nil {
		r.reader.Pods.Follow(g.Key, nil) //nolint:contextcheck // it starts nothing
		return ctrl.Result{RequeueAfter: elsewhere}, nil
	}
	tell.LogDecisions(ctx, g.Key, effects)
	if r.Leads() { // only the leader tells people about it
		g.Obstacle = r.reader.FindObstacle(ctx, &g, effects)
	}
	r.metrics.RecordDecision(metrics.Decision{
		Lock: g.Lock, Effects: effects, MoreWaiting: g.Observed.MoreWaiting, WaitingFor: g.Obstacle.Reason,
		JobExists: func(uid types.UID) bool { return g.Jobs[uid] != nil },
	})
	r.reader.FollowPods(&g, effects) //nolint:contextcheck // the watches outlive this reconcile
	retryAfter, err := r.applier.Apply(ctx, g, effects)
	if untold := r.teller.Tell(ctx, g, effects); untold != nil { // this must not hold up a deadline
		log.FromContext(ctx).Error(untold, "can't tell the Jobs that wait why they wait; trying again soon")
		retryAfter = protocol.Soonest(retryAfter, gather.UnwatchedPause)
	}
	if err != nil {
		return ctrl.Result{}, err
	}
	unused, err := r.removeUnused(ctx, &g)
	return ctrl.Result{RequeueAfter: protocol.Soonest(effects.Next, g.LookAgainIn, retryAfter, unused, elsewhere)}, err
}

// afterConflict has the pauses before a lock is read and decided again, because somebody
// else has written it first. A busy lock may change hands every few milliseconds. Then only
// one write in several gets through. One must get through before the stored queue runs
// empty, since only the controller refills it.
var afterConflict = wait.Backoff{Steps: 10, Duration: 2 * time.Millisecond, Factor: 1.5, Jitter: 0.5}

func mustDecideAgain(err error) bool {
	return apierrors.IsConflict(err) || errors.Is(err, gather.ErrChanged)
}

// write stores the decided status, unless it is stored already. The write fails if the lock
// has changed since it was read (rule: one way to write). Afterwards, g.Lock is the stored
// lock.
func (r *Reconciler) write(ctx context.Context, g *gather.Facts, next protocol.State) error {
	if !next.Differs(g.State) {
		return nil
	}
	lock := g.Lock.DeepCopy()
	lock.Status = next.Status
	if err := r.Client.Status().Update(ctx, lock); err != nil {
		if apierrors.IsConflict(err) {
			return err // as it is, for the retry
		}
		if apierrors.IsInvalid(err) {
			err = protocol.WhyInvalid(next.Status, err)
		}
		return fmt.Errorf("writing the status of DistLock %s: %w", g.Key, err)
	}
	g.Lock, g.Written = lock, true
	return nil
}
