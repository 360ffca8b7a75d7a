package reconciler

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/podstart"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

const (
	// startPollInterval is how often the pods of an overdue holder are read. The cache lacks their containers.
	startPollInterval = 15 * time.Second
	// notStartedAfter is when a holder counts as metrics.HolderNotStarted. The alert waits another five minutes.
	notStartedAfter = 10 * time.Minute
)

// findYieldingJobs marks the holds that must end, or are ending, because their Jobs have not started (rule: yield).
// After a failed read, the holder keeps the lock for now.
func (l *loader) findYieldingJobs(ctx context.Context) {
	blocksWaiter := sync.OnceValue(func() bool { return l.State.HoldsBlockWaiter(l.Observed, l.isQueuedAtHub) })
	for _, h := range l.Lock.Status.Holders {
		if h.Ref == nil || l.Jobs[h.Ref.UID] == nil || podstart.ShowsWork(l.Jobs[h.Ref.UID]) {
			continue
		}
		yield, why, err := l.judgeStart(ctx, h, l.Jobs[h.Ref.UID], blocksWaiter())
		if err != nil {
			log.FromContext(ctx).Error(err, "can't determine whether a holder has started; retrying soon", "holder", h.Owner)
			l.recheckAfter(PollInterval)
			continue
		}
		if yield == protocol.NoYield {
			continue
		}
		facts := l.Observed.Holds[h.Owner]
		facts.Yield = yield
		l.Observed.Holds[h.Owner] = facts
		l.Yielding[h.Owner] = why
		l.keepTryLocks(protocol.MaxWaitForYield - l.tracker.RevokedFor(l.Lock.UID, h.Owner))
	}
}

func (l *loader) isQueuedAtHub(r protocol.Request) bool {
	reason := reasonOf(l.Hub.Claims[r.Ref.UID])
	return reason == v1alpha1.ReasonWaiting || reason == v1alpha1.ReasonLockHeld
}

// keepTryLocks lets the try-locks wait for a yield, if there is time left.
func (l *loader) keepTryLocks(left time.Duration) {
	if left <= 0 {
		return
	}
	l.recheckAfter(left)
	for i, r := range l.Observed.Requests {
		l.Observed.Requests[i] = r.AwaitingYield()
	}
}

// notStarted continues the sentence "The hold was revoked, because".
const notStarted = "the Job has not started in time"

// judgeStart returns whether a holder yields, and why. The lock does not store the cause of a revocation, so a revoked
// hold is judged again until its Job records the yield.
func (l *loader) judgeStart(ctx context.Context, h v1alpha1.Hold, job *batchv1.Job, blocksWaiter bool) (protocol.Yield, string, error) {
	if yield := l.recordedYield(h, job); yield != protocol.NoYield {
		return yield, notStarted, nil
	}
	age, starting := l.startAge(h, job)
	if !starting {
		return protocol.NoYield, "", nil
	}
	scheduled := request.IsScheduledRun(job)
	blocksOrBlocked := blocksWaiter || h.RevokeTime != nil
	timedOut := blocksOrBlocked && l.hasTimedOut(ctx, h, age, scheduled)
	needsAlert := blocksWaiter && l.hasLasted(ctx, age, notStartedAfter)
	mayBeRepaired := scheduled && hasYielded(l.index, l.Key, job) && l.hasLasted(ctx, age, startPollInterval)
	if !timedOut && !needsAlert && !mayBeRepaired {
		return protocol.NoYield, "", nil
	}
	start, err := l.readStart(ctx, h, timedOut)
	if err != nil || start.progress == protocol.Working {
		return protocol.NoYield, "", err
	}
	l.HolderNotStarted = l.HolderNotStarted || needsAlert
	return l.yieldOf(ctx, start, timedOut, mayBeRepaired)
}

// hasTimedOut reports whether a holder has used up its time to start. For a scheduled run, a shorter maxHoldSeconds
// counts too. No run would otherwise reach the start timeout, and each one in a backlog would block the lock in turn.
func (l *loader) hasTimedOut(ctx context.Context, h v1alpha1.Hold, age startAge, scheduled bool) bool {
	timeout := protocol.StartTimeout(l.Lock.Spec, scheduled)
	if scheduled && timeout > 0 && protocol.ExceedsMaxHold(l.Lock.Spec, l.Observed.Holds[h.Owner]) {
		return true
	}
	return l.hasLasted(ctx, age, timeout)
}

// yieldOf decides about a holder that has not started. A run whose CronJob was corrected yields without a waiter, and
// then fails at its next grant. With Forbid, it would otherwise keep the corrected CronJob from running.
func (l *loader) yieldOf(ctx context.Context, start jobStart, timedOut, mayBeRepaired bool) (protocol.Yield, string, error) {
	if start.job == nil || !start.progress.CanYield() {
		return protocol.NoYield, "", nil
	}
	if yield := protocol.YieldOf(l.Lock.Spec, start.progress); timedOut && yield != protocol.NoYield {
		return yield, strings.TrimSuffix(notStarted+": "+start.detail, ": "), nil
	}
	if !mayBeRepaired {
		return protocol.NoYield, "", nil
	}
	change, err := readCronJobChange(ctx, l.live, start.job)
	if err != nil || !change.edited {
		return protocol.NoYield, "", err
	}
	return protocol.YieldAndRequeue, "the Job has not started, and its CronJob has another pod spec", nil
}

// recordedYield returns the yield that the lock or the Job already records for a revoked hold.
func (l *loader) recordedYield(h v1alpha1.Hold, job *batchv1.Job) protocol.Yield {
	hasTimeout := protocol.StartTimeout(l.Lock.Spec, false) > 0
	switch {
	case h.RevokeTime == nil:
	case hasTimeout && l.State.FailReason(h) == v1alpha1.ReasonMaxHoldExceeded && !diagnosis.ExceededMaxHold(l.Lock.Spec, h):
		return protocol.YieldAtTimeout
	case request.FromJob(job).HasYielded() && jobstate.Of(job).WasRequeuedAfter(h):
		return protocol.YieldAndRequeue
	}
	return protocol.NoYield
}

// startAge is how long a holder has been trying to start.
type startAge struct {
	observed time.Duration // by this replica
	since    time.Time     // on the control plane's clock; zero if the Job could not be resumed
}

// startAge reports false unless a Job was resumed for a hold, or admission prevents that. So the time for which the
// controller was down does not count.
func (l *loader) startAge(h v1alpha1.Hold, job *batchv1.Job) (startAge, bool) {
	notes := l.tracker.Notes(l.Lock.UID, h)
	switch since := startTimeOf(h, job); {
	case !jobstate.Of(job).CanStart(), notes.Progress == protocol.Working:
	case !since.IsZero():
		return startAge{observed: l.Observed.Holds[h.Owner].Held, since: since}, true
	case !notes.RejectedSince.IsZero():
		return startAge{observed: l.clock.Since(notes.RejectedSince)}, true
	}
	return startAge{}, false
}

// hasLasted reports whether a start has reached a limit, and otherwise schedules a reconcile for it. Zero means no
// limit. It asks the API server's clock only when the local one says so, so a healthy start costs no request.
func (l *loader) hasLasted(ctx context.Context, age startAge, limit time.Duration) bool {
	estimate := age.observed
	if !age.since.IsZero() {
		now, _ := l.server.Now()
		estimate = max(estimate, now.Sub(age.since))
	}
	switch {
	case limit == 0:
		return false
	case estimate < limit:
		l.recheckAfter(limit - estimate)
		return false
	case age.since.IsZero():
		return true
	}
	passed, err := l.checkDeadline(ctx, age.since.Add(limit))
	if err != nil {
		log.FromContext(ctx).Error(err, "can't determine the age of a hold; retrying soon")
		l.recheckAfter(PollInterval)
	}
	return passed
}

// jobStart is the progress of a holder. job is the whole Job, or nil if the progress is from an earlier read.
type jobStart struct {
	job      *batchv1.Job
	progress protocol.Progress
	detail   string
}

// readStart reads a holder's Job and pods from the API server. It reuses a recent result under which the hold continues.
func (l *loader) readStart(ctx context.Context, h v1alpha1.Hold, timedOut bool) (start jobStart, err error) {
	notes := l.tracker.Notes(l.Lock.UID, h)
	validFor := startPollInterval - l.clock.Since(notes.ReadAt)
	wouldYield := timedOut && protocol.YieldOf(l.Lock.Spec, notes.Progress) != protocol.NoYield
	if validFor > 0 && !wouldYield && h.RevokeTime == nil {
		l.recheckAfter(validFor)
		return jobStart{progress: notes.Progress}, nil
	}
	if start.job, err = liveJob(ctx, l.live, h.Ref, l.Key.Namespace); start.job == nil {
		return start, err
	}
	pods, err := listPods(ctx, l.live, start.job.Namespace, h.Ref.UID, fields.Everything(), 0)
	if err != nil {
		return start, err
	}
	start.progress, start.detail = podstart.ProgressOf(start.job, pods)
	notes.Progress = start.progress
	notes.ReadAt = l.clock.Now()
	l.learned.holders = append(l.learned.holders, holderFinding{l.Lock.UID, h, notes})
	l.recheckAfter(startPollInterval)
	return start, nil
}

// hasYielded reports whether a run has yielded, or was waiting when another run of its CronJob did.
func hasYielded(index indexReader, lock types.NamespacedName, run *batchv1.Job) bool {
	entry, _ := index.Find(lock, run.UID)
	return request.FromJob(run).HasYielded() || run.CreationTimestamp.Unix() < entry.Move().To
}

// markYield returns the operations that record in a requeued Job whether it has yielded.
func markYield(job *batchv1.Job, yields bool) objects.JobPatch {
	mark := objects.SetAnnotation(v1alpha1.YieldedAnnotation, request.FromJob(job).WaitStart().UTC().Format(time.RFC3339))
	switch {
	case yields:
		return objects.JobPatch{mark}
	case metav1.HasAnnotation(job.ObjectMeta, v1alpha1.YieldedAnnotation):
		return objects.JobPatch{objects.Remove(mark.Path)}
	}
	return nil
}

// moveRunsBack moves the waiting runs of a yielding holder's CronJob to the end of the queue, by marking the newest
// (see protocol.Move). A rejection does not keep the holder from yielding.
func (w *jobWriter) moveRunsBack(ctx context.Context, d *decision, holder *batchv1.Job, h v1alpha1.Hold) error {
	if d.Yielding[h.Owner] == "" {
		return nil
	}
	entry, found := w.index.NewestRun(d.Key, protocol.CronJobKey(holder))
	if !found || entry.UID == holder.UID {
		return nil
	}
	run, err := liveJob(ctx, w.cluster.Live, entry.Ref(), d.Key.Namespace)
	if run == nil {
		return cmp.Or(err, ErrStale)
	}
	if !request.FromJob(run).YieldedAt().Before(h.RevokeTime.Time) {
		return nil // an earlier attempt has moved it
	}
	err = w.patcher.Patch(ctx, run, append(slices.Concat(objects.TestUnchanged(run, true), markYield(run, true)), w.moveToEnd(d.Key)))
	if isRejectedUpdate(err) {
		return nil
	}
	return err
}
