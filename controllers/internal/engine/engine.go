// Package engine is the part of the controller that needs no manager: the reconcile loop and the
// watch handlers. Package controllers connects it to a cluster, and the simulation to a model of one.
package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/apply"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/hub"
	"github.com/distlock-dev/distlock/controllers/internal/keys"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/controllers/internal/tell"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// unwantedInASecond is how many locks that nobody wants are looked at in a second, after the session
// of their holder has ended.
const unwantedInASecond = 100

// Engine reconciles locks for one replica. It is safe for concurrent use for different locks.
type Engine struct {
	*gather.Reader
	Applier *apply.Applier
	Metrics *metrics.Collector
	Keys    *keys.Index
	// Backoff blocks for at least d before a conflicting write is retried. By default it adds jitter.
	Backoff func(d time.Duration)
	// Wake queues a reconcile of a lock without delay. It must not block.
	Wake func(lock types.NamespacedName)

	hubWorkers *hubWorkers
	teller     *tell.Teller
	unwanted   *rate.Limiter // for locks without waiters whose session has ended
}

// New returns an Engine that has seen nothing yet. Set Pods, Server, Hubs and Wake before using it.
func New(cluster *gather.Cluster) *Engine {
	reader, collector := gather.NewReader(cluster), metrics.New(cluster.Clock, cluster.Leads)
	teller := &tell.Teller{Reader: reader}
	return &Engine{
		Reader: reader, Metrics: collector, teller: teller, Keys: keys.NewIndex(),
		Applier:    &apply.Applier{Reader: reader, Tell: teller, Metrics: collector},
		Backoff:    func(d time.Duration) { <-time.After(wait.Jitter(d, 0.5)) },
		hubWorkers: newHubWorkers(),
		unwanted:   rate.NewLimiter(unwantedInASecond, 1),
	}
}

// Reconcile serves one lock. It returns the time until the next deadline, or zero if there is none.
func (r *Engine) Reconcile(ctx context.Context, key types.NamespacedName) (time.Duration, error) {
	inScope := r.InScope(key.Namespace)
	if inScope && r.needsHub(ctx, key) && !r.hubWorkers.admit(key) {
		return 0, nil
	}
	defer r.hubWorkers.release(key, r.Wake)
	if !inScope {
		r.Metrics.SetMissingLock(key, 0)
		r.Pods.Follow(key, nil) //nolint:contextcheck // it starts nothing
		return 0, nil
	}
	after, err := r.reconcile(ctx, key)
	r.Metrics.SetProblem(key, metrics.ReconcileFailing, err != nil)
	return after, err
}

func (r *Engine) reconcile(ctx context.Context, key types.NamespacedName) (time.Duration, error) {
	g, effects, err := r.decide(ctx, r.Client, key)
	for retries := afterConflict; mustDecideAgain(err) && retries.Steps > 0; {
		r.Backoff(retries.Step())
		g, effects, err = r.decide(ctx, r.Live, key) // after a conflict the cache may lag
	}
	if err == nil && g.AtHub.Hub != nil && !r.hubWorkers.admit(key) {
		return 0, nil // the lock was created or moved just now, so it has no hold or hub claim to act on
	}
	if err != nil {
		return 0, err
	}
	r.Metrics.SetMissingLock(key, g.MissingLockWaiters(effects))
	r.Metrics.SetProblem(key, metrics.UnknownHub, errors.Is(g.AtHub.Trouble, hub.ErrUnknown))
	elsewhere, err := r.Applier.ReleaseAtFormerHubs(ctx, &g)
	if err != nil {
		log.FromContext(ctx).Error(err, "can't delete this cluster's claims at a hub; retrying soon")
		elsewhere = gather.UnwatchedPause
	}
	if g.Lock == nil {
		r.Pods.Follow(g.Key, nil) //nolint:contextcheck // it starts nothing
		return elsewhere, nil
	}
	retryAfter, err := r.act(ctx, &g, effects)
	if err != nil {
		return 0, err
	}
	unused, err := r.removeUnused(ctx, &g)
	return protocol.Soonest(effects.Next, g.LookAgainIn, retryAfter, unused, elsewhere), err
}

// decide reads a lock from the given reader, decides, and stores the decision.
func (r *Engine) decide(ctx context.Context, locks client.Reader, key types.NamespacedName) (gather.Facts, protocol.Effects, error) {
	g, err := r.Gather(ctx, locks, key)
	if err != nil || g.Lock == nil {
		return g, protocol.Effects{}, err
	}
	if g, err = r.createKey(ctx, g); err != nil || g.Lock == nil {
		return g, protocol.Effects{}, err
	}
	next, effects := protocol.Decide(g.State, g.Observed, r.Clock.Now())
	if g.State.Outdated, err = r.followParent(ctx, &g, effects); err != nil {
		return g, effects, err
	}
	if g.State.Outdated {
		next, effects = protocol.Decide(g.State, g.Observed, r.Clock.Now())
	}
	r.Metrics.NoteRevocations(g.Lock, effects.Revoked, g.Observed.Holds)
	stored, err := r.store(ctx, g.Lock, next)
	g.Lock, g.Written = stored, stored != g.Lock
	return g, effects, r.Metrics.CountConflict(err)
}

// act applies a stored decision to Jobs and claims, and reports it. It returns when to retry.
func (r *Engine) act(ctx context.Context, g *gather.Facts, effects protocol.Effects) (time.Duration, error) {
	retryMultiLock, multiLockErr := r.commitMultiLocks(ctx, g, effects.MultiLocks)
	tell.LogDecisions(ctx, g.Key, effects)
	if r.Leads() {
		g.Blocker = r.FindBlocker(ctx, g, effects)
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, r.teller.HubState(g))
	}
	if r.teller.PauseChanged(g) {
		r.Wake(g.Key) // to report it to all waiters
	}
	r.Metrics.RecordDecision(metrics.Decision{
		Lock: g.Lock, Effects: effects, MoreWaiting: g.Observed.MoreWaiting, WaitingFor: string(g.Blocker.Reason),
		JobExists: func(uid types.UID) bool { return g.Jobs[uid] != nil },
	})
	r.FollowPods(g, effects) //nolint:contextcheck // the watches outlive this reconcile
	retryAfter, err := r.Applier.Apply(ctx, *g, effects)
	if untold := r.teller.Tell(ctx, *g, effects); untold != nil { // this must not delay a deadline
		log.FromContext(ctx).Error(untold, "can't report to the waiting Jobs; retrying soon")
		retryAfter = protocol.Soonest(retryAfter, gather.UnwatchedPause)
	}
	return protocol.Soonest(retryAfter, retryMultiLock), errors.Join(err, multiLockErr)
}

// afterConflict has the pauses before a lock is read and decided again, because somebody
// else has written it first. A busy lock may change hands every few milliseconds. Then only
// one write in several gets through. One must get through before the stored queue runs
// empty, since only the controller refills it.
var afterConflict = wait.Backoff{Steps: 9, Duration: 2 * time.Millisecond, Factor: 1.5}

func mustDecideAgain(err error) bool {
	return apierrors.IsConflict(err) || errors.Is(err, gather.ErrChanged)
}

// store is the controller's only writer of a lock's status. It fails if the lock has changed since it
// was read (rule: one way to write). It returns the stored lock, or read itself if nothing was written.
// It also rewrites a malformed status, which older replicas and clients can't decode.
func (r *Engine) store(ctx context.Context, read *v1alpha1.DistLock, next protocol.State) (*v1alpha1.DistLock, error) {
	if !next.Differs(protocol.State{Status: read.Status}) && read.Status.Malformed == "" {
		return read, nil
	}
	lock := read.DeepCopy()
	lock.Status = next.Status
	err := r.Client.Status().Update(ctx, lock)
	if apierrors.IsInvalid(err) {
		err = protocol.WhyInvalid(next.Status, err)
	}
	if err != nil {
		return read, fmt.Errorf("writing the status of DistLock %s/%s: %w", read.Namespace, read.Name, err)
	}
	return lock, nil
}
