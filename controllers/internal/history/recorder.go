// Package history records each lock's holds and scheduled runs in a LockHistory, for kubectl distlock timeline. Histories
// are informational: a failed write never delays a grant.
package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/fair"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// initialDelay delays the first write after a change, so that a release and the next grant are written together.
	initialDelay = 2 * time.Second
	// writeInterval is the minimum time between writes of one history. The first two writes after an idle period use
	// initialDelay instead, so that a short hold's end is recorded promptly.
	writeInterval = time.Minute
	// writesPerSecond limits the writes of all histories, together with a new leader's reads. At this rate, the old versions
	// that etcd retains take about 30 MB.
	writesPerSecond = 10
	// maxLocks limits the number of locks with unwritten holds. Holds beyond the limit are recorded as a gap.
	maxLocks = 20_000
	// flushTimeout limits the final writes at shutdown, for which the process has five seconds.
	flushTimeout = 4 * time.Second
	// flushWorkers is the concurrency of the final writes.
	flushWorkers = 32
)

// Recorder records changes to holds while this replica is the leader. It is safe for concurrent use.
type Recorder struct {
	// OnSkips is called with the time until which a lock's skipped runs are a problem, or zero. Set it before Start.
	OnSkips func(lock types.NamespacedName, until time.Time)

	api   client.Client // without a cache: the histories are not kept in memory
	locks client.Reader // the cache
	clock clock.PassiveClock
	leads func() bool
	queue workqueue.TypedDelayingInterface[types.NamespacedName]

	// notes has what a later event or write needs to know about a Job, by giveUpKey, groupKey and holdKey.
	notes *cache.Expiring

	mu      sync.Mutex
	batches map[types.NamespacedName]*batch // includes empty batches that were written recently
	counts  map[string]int                  // of batches, by namespace

	flushing sync.WaitGroup // the last writes

	// The remaining fields are used only by Start.
	startedAt   time.Time // when this replica began to lead
	errorLogged bool      // whether the current write failure has been logged
}

// +kubebuilder:rbac:groups=distlock.dev,resources=lockhistories,verbs=get;create;update

// AddTo adds a new Recorder to a manager.
func AddTo(mgr ctrl.Manager, clk clock.PassiveClock, leads func() bool) (*Recorder, error) {
	// Use a separate client, so that discovery of a missing CRD does not block the manager's clients.
	api, err := client.New(mgr.GetConfig(), client.Options{HTTPClient: mgr.GetHTTPClient(), Scheme: mgr.GetScheme()})
	if err != nil {
		return nil, fmt.Errorf("creating the LockHistory client: %w", err)
	}
	r := New(api, mgr.GetCache(), clk, leads)
	return r, mgr.Add(r)
}

// New returns a Recorder that writes through api, and reads locks, Jobs and CronJobs from cached. Pass the changes of locks to its
// Observe method, those of Jobs to OnJobs, and those of claims to OnClaims.
func New(api client.Client, cached client.Reader, clk clock.PassiveClock, leads func() bool) *Recorder {
	return &Recorder{
		OnSkips: func(types.NamespacedName, time.Time) {}, api: api, locks: cached, clock: clk, leads: leads, notes: cache.NewExpiring(),
		batches: map[types.NamespacedName]*batch{}, counts: map[string]int{},
		queue: workqueue.NewTypedDelayingQueueWithConfig(workqueue.TypedDelayingQueueConfig[types.NamespacedName]{
			Queue: (&fair.Queue[types.NamespacedName]{Classify: fair.ByNamespace}).WorkQueue(),
		}),
	}
}

// Observe records holds that have started or ended. It does not block.
func (r *Recorder) Observe(before, now *v1alpha1.DistLock, changes []metrics.HoldChange) {
	if !r.leads() {
		return
	}
	key := client.ObjectKeyFromObject(now)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.batches[key] == nil && protocol.ParentRef(now) != nil && !anyWaited(changes) {
		return // per-key locks are numerous and mostly uncontended
	}
	b := r.batchOf(key)
	if b == nil {
		return
	}
	b.observe(before, now, changes, r.clock.Now())
	if before != nil {
		r.recordLateReleases(b, before)
	}
}

// batchOf returns a lock's batch and schedules its write. It returns nil if the namespace has too many batches.
func (r *Recorder) batchOf(key types.NamespacedName) *batch {
	b := r.batches[key]
	switch {
	case b == nil && fair.HasShare(r.counts[key.Namespace], maxLocks-len(r.batches)):
		b = &batch{isFirst: true}
		r.batches[key] = b
		r.counts[key.Namespace]++
		r.queue.AddAfter(key, initialDelay)
	case b != nil && b.isSecond && b.isEmpty():
		r.queue.AddAfter(key, initialDelay)
	}
	return b
}

// recordLateReleases records when a Job finished, if its hold outlasted it. The Job may soon be deleted.
func (r *Recorder) recordLateReleases(b *batch, before *v1alpha1.DistLock) {
	for _, h := range before.Status.Holders {
		i := slices.IndexFunc(b.entries, func(t entry) bool {
			return t.Until != nil && t.FencingToken == h.FencingToken && t.Holder == attribution.HistoryNameOf(h.Owner, h.Ref)
		})
		if i < 0 || !protocol.IsJob(h.Ref) {
			continue
		}
		job, key := &batchv1.Job{}, types.NamespacedName{Namespace: protocol.NamespaceOf(h.Ref, before.Namespace), Name: h.Ref.Name}
		if r.locks.Get(context.Background(), key, job) == nil && job.UID == h.Ref.UID {
			b.entries[i].FinishedAt = diagnosis.FinishedLongBefore(job, b.entries[i].Until.Time)
		}
	}
}

func anyWaited(changes []metrics.HoldChange) bool {
	for _, c := range changes {
		if !c.Waited.IsZero() && c.Since.Sub(c.Waited) >= time.Second {
			return true
		}
	}
	return false
}

// Start implements manager.Runnable, and runs only on the leader. When ctx ends, it flushes the pending holds. The
// manager keeps its lease until then.
func (r *Recorder) Start(ctx context.Context) error {
	r.startedAt = r.clock.Now()
	defer context.AfterFunc(ctx, r.queue.ShutDown)()
	limit := rate.NewLimiter(writesPerSecond, 1)
	unread, err := r.locksOfSkippingCronJobs(ctx)
	r.logError(ctx, err)
	for key := range unread {
		r.queue.Add(key)
	}
	for {
		key, stopped := r.queue.Get()
		if stopped {
			r.flushing.Go(func() { r.flush(ctx) })
			return nil
		}
		if unread.Has(key) && r.tryRestoringSkips(ctx, key, limit) {
			unread.Delete(key)
		}
		r.writeBatch(ctx, key, limit)
		r.queue.Done(key)
	}
}

// tryRestoringSkips reports whether restoreSkips has succeeded, and otherwise schedules another attempt.
func (r *Recorder) tryRestoringSkips(ctx context.Context, key types.NamespacedName, limit *rate.Limiter) bool {
	err := r.restoreSkips(ctx, key, limit)
	if err != nil {
		r.logError(ctx, err)
		r.queue.AddAfter(key, writeInterval)
	}
	return err == nil
}

// writeBatch writes a lock's pending holds, if it has any, and schedules the next write.
func (r *Recorder) writeBatch(ctx context.Context, key types.NamespacedName, limit *rate.Limiter) {
	b := r.popBatch(key)
	if b == nil {
		return
	}
	err := limit.Wait(ctx)
	if err == nil {
		err = r.store(ctx, key, b)
	}
	if err != nil {
		r.requeue(key, b)
	}
	r.logError(ctx, err)
	r.queue.AddAfter(key, writeInterval)
}

// popBatch removes and returns a lock's pending holds. If there are none, it forgets the lock.
func (r *Recorder) popBatch(key types.NamespacedName) *batch {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.batches[key]
	if b == nil {
		return nil
	}
	if b.isEmpty() {
		delete(r.batches, key)
		fair.Decrement(r.counts, key.Namespace)
		return nil
	}
	r.batches[key] = &batch{isSecond: b.isFirst}
	return b
}

// requeue keeps an unwritten batch for the next attempt.
func (r *Recorder) requeue(key types.NamespacedName, b *batch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.batches[key] = b.concat(r.batches[key])
}

// errPreviousLock means that the history belongs to a deleted lock of the same name, and awaits garbage collection.
var errPreviousLock = errors.New("the history of an earlier lock of this name is still there")

func belongsToEarlierLock(h *v1alpha1.LockHistory, lock *v1alpha1.DistLock) bool {
	return len(h.OwnerReferences) > 0 && h.OwnerReferences[0].UID != lock.UID
}

// store merges a batch into a lock's stored history.
func (r *Recorder) store(ctx context.Context, key types.NamespacedName, b *batch) error {
	ctx, cancel := context.WithTimeout(ctx, writeInterval) // a hung request must not block other histories
	defer cancel()
	lock := &v1alpha1.DistLock{}
	err := r.locks.Get(ctx, key, lock)
	recreated := err == nil && lock.UID != b.uid
	if apierrors.IsNotFound(err) || recreated {
		return nil // the history is deleted with the lock
	}
	h := &v1alpha1.LockHistory{}
	err = r.api.Get(ctx, key, h)
	isNew := apierrors.IsNotFound(err)
	if err != nil && !isNew {
		return err
	}
	owner := metav1.OwnerReference{APIVersion: v1alpha1.GroupVersion.String(), Kind: "DistLock", Name: key.Name, UID: lock.UID}
	if belongsToEarlierLock(h, lock) {
		return errPreviousLock
	}
	if isNew {
		// These apply if the batch has no holds.
		h.RecordedSince = lock.CreationTimestamp
		h.RecordedUntil = lock.CreationTimestamp
	}
	skipsChanged := b.addSkippedTo(h, r.clock.Now())
	r.OnSkips(key, skipsAreProblemUntil(r.alertAfterSource(ctx, lock), h))
	startRunRecord(h, lock, isNew && b.isFirstUseOf(lock), r.startedAt, r.clock.Now())
	runsChanged := b.addRunsTo(h, r.clock.Now())
	rerunsChanged := b.addRerunsTo(h, r.clock.Now())
	pausesChanged := b.addPausesTo(h, r.clock.Now())
	turnsChanged := b.lock != nil && b.addTo(h, r.startedAt, r.clock.Now())
	outcomesChanged := r.addOutcomes(key, h.Turns)
	if !turnsChanged && !skipsChanged && !runsChanged && !rerunsChanged && !pausesChanged && !outcomesChanged {
		return nil
	}
	h.OwnerReferences = []metav1.OwnerReference{owner}
	if isNew {
		h.Namespace = key.Namespace
		h.Name = key.Name
		err = r.api.Create(ctx, h)
	} else {
		err = r.api.Update(ctx, h)
	}
	if apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) {
		return nil // its locks are deleted too
	}
	return err
}

// logError logs the first of consecutive write errors. If the CRD is missing, it also sleeps, because no write can
// succeed.
func (r *Recorder) logError(ctx context.Context, err error) {
	switch {
	case err == nil:
		r.errorLogged = false
	case r.errorLogged || ctx.Err() != nil:
	case errors.Is(err, errPreviousLock), apierrors.IsConflict(err), apierrors.IsAlreadyExists(err): // the next try succeeds
	default:
		advice := "retrying"
		if meta.IsNoMatchError(err) || apierrors.IsForbidden(err) {
			advice = "apply the CRDs and the roles of this version"
		}
		r.errorLogged = true
		log.FromContext(ctx).Error(err, "can't write LockHistories, which affects only kubectl distlock timeline; "+advice)
	}
	if meta.IsNoMatchError(err) {
		select {
		case <-time.After(writeInterval):
		case <-ctx.Done():
		}
	}
}

// Wait waits for the final flush after the manager has stopped.
func (r *Recorder) Wait() { r.flushing.Wait() }

// flush writes the pending batches at shutdown, within flushTimeout.
func (r *Recorder) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
	defer cancel()
	r.mu.Lock()
	left := r.batches
	r.batches = map[types.NamespacedName]*batch{}
	r.mu.Unlock()
	var writers errgroup.Group
	writers.SetLimit(flushWorkers)
	for key, b := range left {
		if !b.isEmpty() && ctx.Err() == nil {
			writers.Go(func() error {
				_ = r.store(ctx, key, b) // if this fails, the next leader records a gap
				return nil
			})
		}
	}
	_ = writers.Wait()
}
