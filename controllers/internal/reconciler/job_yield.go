package reconciler

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/podstart"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// jobYield is whether a holder yields, and why. The zero value means that it keeps the lock.
type jobYield struct {
	kind protocol.Yield
	why  string // it continues the sentence "The hold was revoked, because"
}

// startsSnapshot is the judgment of the holders whose Jobs have not started.
type startsSnapshot struct {
	Yields       map[string]jobYield // by owner
	KeepTryLocks bool                // the try-locks wait for a yield
	Overdue      bool                // a holder has blocked waiters for notStartedAfter
}

// applyTo returns the holds' facts and the requests as the yields change them.
func (s startsSnapshot) applyTo(holds map[string]protocol.HoldFacts, requests []protocol.Request) (map[string]protocol.HoldFacts, []protocol.Request) {
	if len(s.Yields) == 0 {
		return holds, requests
	}
	holds = maps.Clone(holds)
	for owner, yield := range s.Yields {
		facts := holds[owner]
		facts.Yield = yield.kind
		holds[owner] = facts
	}
	if s.KeepTryLocks {
		requests = slices.Clone(requests)
		for i, r := range requests {
			requests[i] = r.AwaitingYield()
		}
	}
	return holds, requests
}

// reasons returns why each yielding holder does so, by owner.
func (s startsSnapshot) reasons() map[string]string {
	reasons := make(map[string]string, len(s.Yields))
	for owner, yield := range s.Yields {
		reasons[owner] = yield.why
	}
	return reasons
}

// startReader is the stage that judges the holders whose Jobs have not started.
type startReader struct {
	index   *queue.Index
	tracker *tracker.Tracker
}

// judge returns the holds that must end, or are ending, because their Jobs have not started (rule: yield). It records
// each Job's progress in the tracker. After a failed read, the holder keeps the lock for now.
func (r *startReader) judge(
	ctx context.Context, in *reader, lock lockSnapshot, holds map[string]protocol.HoldFacts, waiters waitersSnapshot, atHub hubSnapshot,
) startsSnapshot {
	blocksWaiter := sync.OnceValue(func() bool {
		return lock.State.HoldsBlockWaiter(protocol.Observed{Holds: holds, Requests: waiters.Requests}, atHub.hasQueued)
	})
	starts := startsSnapshot{Yields: map[string]jobYield{}}
	for _, h := range lock.Lock.Status.Holders {
		if h.Ref == nil {
			continue
		}
		job := waiters.Jobs[h.Ref.UID]
		if job == nil || podstart.ShowsWork(job) {
			continue
		}
		yield := recordedYield(lock.State, h, job)
		if yield.kind == protocol.NoYield {
			start, err := r.readStart(ctx, in, lock, startingJob{hold: h, facts: holds[h.Owner], job: job, blocksWaiter: blocksWaiter()})
			starts.Overdue = starts.Overdue || start.overdue
			if err != nil {
				log.FromContext(ctx).Error(err, "can't determine whether a holder has started; retrying soon", "holder", h.Owner)
				in.recheckAfter(PollInterval)
				continue
			}
			yield = yieldOf(lock.Lock.Spec, start)
		}
		if yield.kind == protocol.NoYield {
			continue
		}
		starts.Yields[h.Owner] = yield
		if left := protocol.MaxWaitForYield - r.tracker.RevokedFor(lock.Lock.UID, h.Owner); left > 0 {
			starts.KeepTryLocks = true
			in.recheckAfter(left)
		}
	}
	return starts
}

// notStarted is a jobYield.why.
const notStarted = "the Job has not started in time"

// yieldOf decides about a holder from the facts about its start. A run whose CronJob was corrected yields without a
// waiter, and then fails at its next grant. With Forbid, it would otherwise keep the corrected CronJob from running.
func yieldOf(spec v1alpha1.DistLockSpec, start startFacts) jobYield {
	if !start.canYield() {
		return jobYield{}
	}
	if kind := protocol.YieldOf(spec, start.progress); start.timedOut && kind != protocol.NoYield {
		return jobYield{kind, strings.TrimSuffix(notStarted+": "+start.detail, ": ")}
	}
	if start.cronJob.edited {
		return jobYield{protocol.YieldAndRequeue, "the Job has not started, and its CronJob has another pod spec"}
	}
	return jobYield{}
}

// recordedYield returns the yield that the lock or the Job already records for a revoked hold. The lock does not
// store the cause of a revocation, so a revoked hold is judged again until its Job records the yield.
func recordedYield(s protocol.State, h v1alpha1.Hold, job *batchv1.Job) jobYield {
	hasTimeout := protocol.StartTimeout(s.Spec, false) > 0
	switch {
	case h.RevokeTime == nil:
	case hasTimeout && s.FailReason(h) == v1alpha1.ReasonMaxHoldExceeded && !diagnosis.ExceededMaxHold(s.Spec, h):
		return jobYield{protocol.YieldAtTimeout, notStarted}
	case request.FromJob(job).HasYielded() && jobstate.Of(job).WasRequeuedAfter(h):
		return jobYield{protocol.YieldAndRequeue, notStarted}
	}
	return jobYield{}
}

// hasYielded reports whether a run has yielded, or was waiting when another run of its CronJob did.
func hasYielded(index *queue.Index, lock types.NamespacedName, run *batchv1.Job) bool {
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
	if d.YieldingJobs[h.Owner] == "" {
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
