package history

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// maxSkipped limits the entries of LockHistory.Skipped, and the unwritten skipped runs of a lock.
const maxSkipped = 32

// wasSkippedBy reports whether a run was skipped because of the lock that records it. A run without a cause found that lock
// available, so it was either released a moment later, or another of the Job's locks was in the way.
func wasSkippedBy(run v1alpha1.PastRuns, job *batchv1.Job) bool {
	mayBeOtherLock := run.Reason == "" && request.IsMultiLock(request.LockOf(job))
	return run.Outcome == v1alpha1.OutcomeSkipped && !mayBeOtherLock
}

// addSkip records that a CronJob's run was skipped because a lock was not available.
func (r *Recorder) addSkip(lock *v1alpha1.DistLock, cronJob string, created time.Time) {
	own := slices.ContainsFunc(lock.Status.Holders, func(h v1alpha1.Hold) bool { return diagnosis.CronJobOf(attribution.NameOf(h.Owner, h.Ref)) == cronJob })
	r.mu.Lock()
	defer r.mu.Unlock()
	if b := r.batchOf(client.ObjectKeyFromObject(lock)); b != nil && len(b.skipped) < maxSkipped {
		at := metav1.NewTime(created)
		b.uid = lock.UID
		b.skipped = append(b.skipped, v1alpha1.SkippedRuns{CronJob: cronJob, Runs: 1, First: at, Last: at, BehindOwnRun: own})
	}
}

// addSkippedTo adds the batch's skipped runs to a history, and reports whether the history changed. It closes a
// CronJob's series of skips once that CronJob has acquired the lock. It ignores runs that are already present, as
// after a lost response.
func (b *batch) addSkippedTo(h *v1alpha1.LockHistory, now time.Time) bool {
	before := slices.Clone(h.Skipped)
	for _, run := range b.skipped {
		switch latest := latestOf(h.Skipped, run.CronJob); {
		case latest == nil:
			h.Skipped = append(h.Skipped, run)
		case !run.Last.After(latest.Last.Time):
		case latest.Ended || latest.BehindOwnRun != run.BehindOwnRun || b.ranBetween(*latest, run.First.Time):
			latest.Ended = true
			h.Skipped = append(h.Skipped, run)
		default:
			latest.Runs++
			latest.Last = run.Last
		}
	}
	for i, s := range h.Skipped {
		h.Skipped[i].Ended = s.Ended || b.ranBetween(s, now)
	}
	h.Skipped = slices.DeleteFunc(h.Skipped, func(s v1alpha1.SkippedRuns) bool { return s.Ended && now.Sub(s.Last.Time) > maxAge })
	for len(h.Skipped) > maxSkipped {
		oldest := max(slices.IndexFunc(h.Skipped, func(s v1alpha1.SkippedRuns) bool { return s.Ended }), 0)
		h.Skipped = slices.Delete(h.Skipped, oldest, oldest+1)
	}
	return !slices.Equal(before, h.Skipped)
}

func latestOf(all []v1alpha1.SkippedRuns, cronJob string) *v1alpha1.SkippedRuns {
	for i, s := range slices.Backward(all) {
		if s.CronJob == cronJob {
			return &all[i]
		}
	}
	return nil
}

// ranBetween reports whether a run of the CronJob acquired the lock after its last skipped run, and by a given time.
func (b *batch) ranBetween(s v1alpha1.SkippedRuns, until time.Time) bool {
	return slices.ContainsFunc(b.entries, func(t entry) bool {
		return diagnosis.CronJobOf(t.Holder) == s.CronJob && t.HeldSince.After(s.Last.Time) && !t.HeldSince.After(until)
	})
}

// locksOfSkippingCronJobs returns the locks that cached CronJobs request with v1alpha1.SkipIfHeld.
func (r *Recorder) locksOfSkippingCronJobs(ctx context.Context) (sets.Set[types.NamespacedName], error) {
	var cronJobs batchv1.CronJobList
	if err := r.locks.List(ctx, &cronJobs, client.UnsafeDisableDeepCopy); err != nil {
		return nil, fmt.Errorf("listing the cached CronJobs: %w", err)
	}
	locks := sets.New[types.NamespacedName]()
	for i := range cronJobs.Items {
		cron := &cronJobs.Items[i]
		if request.FromJob(workload.RequestOfRuns(cron)).Skip {
			locks.Insert(workload.LocksNamedBy(cron)...)
		}
	}
	return locks, nil
}

// restoreSkips reports the skipped runs that an earlier leader has stored. Without it, their alert would end until the next
// write of the history, which for a daily CronJob can take a day.
func (r *Recorder) restoreSkips(ctx context.Context, key types.NamespacedName, limit *rate.Limiter) error {
	lock := &v1alpha1.DistLock{}
	if err := r.locks.Get(ctx, key, lock); err != nil {
		return client.IgnoreNotFound(err)
	}
	if err := limit.Wait(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, writeInterval) // a hung request must not block other histories
	defer cancel()
	h := &v1alpha1.LockHistory{}
	if err := r.api.Get(ctx, key, h); err != nil {
		return client.IgnoreNotFound(err)
	}
	if !belongsToEarlierLock(h, lock) {
		r.OnSkips(key, skipsAreProblemUntil(r.alertAfterSource(ctx, lock), h))
	}
	return nil
}

// alertAfterSource returns the lock whose alert threshold applies to l, or l if that lock is not cached.
func (r *Recorder) alertAfterSource(ctx context.Context, l *v1alpha1.DistLock) *v1alpha1.DistLock {
	source := &v1alpha1.DistLock{}
	if r.locks.Get(ctx, diagnosis.AlertAfterSource(l), source) != nil {
		return l
	}
	return source
}

// skipsAreProblemUntil returns when a history's skipped runs stop counting as a problem.
func skipsAreProblemUntil(l *v1alpha1.DistLock, h *v1alpha1.LockHistory) (until time.Time) {
	for _, s := range h.Skipped {
		if t := diagnosis.SkipsAreProblemUntil(l, s); t.After(until) {
			until = t
		}
	}
	return until
}
