package history

import (
	"math"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Limits of the record of scheduled runs.
const (
	maxStoredRuns  = 64  // entries of LockHistory.Runs
	maxPendingRuns = 256 // unwritten runs per lock
)

// endedRun is one unwritten run, or a gap.
type endedRun struct {
	v1alpha1.PastRuns
	at time.Time // when its end was observed
}

// putRun adds a run to a batch. In a full batch, the last entry becomes a gap that covers all further runs.
func (b *batch) putRun(run endedRun) {
	if len(b.runs) < maxPendingRuns {
		b.runs = append(b.runs, run)
		return
	}
	last := &b.runs[len(b.runs)-1]
	last.PastRuns = diagnosis.RunGap(last.at, run.at)
}

// isFirstUseOf reports whether a lock that has no history never had one. Otherwise its history may have been deleted.
func (b *batch) isFirstUseOf(lock *v1alpha1.DistLock) bool {
	hasFirstHold := b.lock != nil && b.token == 0
	return hasFirstHold || lock.Status.FencingToken == 0 || protocol.ParentRef(lock) != nil
}

// startRunRecord marks the period in which a history may lack runs. This process has observed all runs since watchedSince.
// An earlier leader may have stopped with unwritten runs, and nothing in the lock shows whether it did.
func startRunRecord(h *v1alpha1.LockHistory, lock *v1alpha1.DistLock, isFirstUse bool, watchedSince, now time.Time) {
	watched := metav1.NewTime(watchedSince.Truncate(time.Second)) // as it would be stored
	switch isStarted := h.RunsRecordedSince != nil && h.RunsRecordedUntil != nil; {
	case isStarted && h.RunsRecordedUntil.Before(&watched):
		h.Runs = diagnosis.AddRuns(h.Runs, diagnosis.RunGap(h.RunsRecordedUntil.Time, watched.Time))
	case isStarted:
	case !isFirstUse: // the history was deleted, or an earlier version has written it
		h.RunsRecordedSince = &metav1.Time{Time: now}
	case lock.CreationTimestamp.Before(&watched):
		h.RunsRecordedSince = &watched
	default:
		h.RunsRecordedSince = lock.CreationTimestamp.DeepCopy()
	}
}

// addRunsTo adds the batch's runs to a history after startRunRecord, and reports whether any were new. They may already
// be present if the response to a write was lost.
func (b *batch) addRunsTo(h *v1alpha1.LockHistory, now time.Time) (added bool) {
	for _, run := range b.runs {
		endedBeforeWrite := h.RunsRecordedUntil != nil && run.at.Unix() <= h.RunsRecordedUntil.Unix()
		if run.Outcome == v1alpha1.OutcomeGap || !diagnosis.HasRun(h.Runs, run.PastRuns, endedBeforeWrite) {
			h.Runs = diagnosis.AddRuns(h.Runs, run.PastRuns)
			added = true
		}
	}
	trimRuns(h, now)
	h.RunsRecordedUntil = &metav1.Time{Time: now}
	return added
}

// trimRuns applies the retention limits, and advances RunsRecordedSince past the runs that it drops.
func trimRuns(h *v1alpha1.LockHistory, now time.Time) {
	for len(h.Runs) > 0 {
		oldest := slices.MinFunc(h.Runs, func(a, b v1alpha1.PastRuns) int { return a.Last.Compare(b.Last.Time) })
		expired := now.Sub(oldest.Last.Time) > maxAge
		if !expired && len(h.Runs) <= maxStoredRuns {
			return
		}
		if first, second := cheapestRunPair(h.Runs, now); !expired && first >= 0 {
			h.Runs[first] = diagnosis.MergeRuns(h.Runs[first], h.Runs[second])
			h.Runs = slices.Delete(h.Runs, second, second+1)
			continue
		}
		h.Runs = slices.DeleteFunc(h.Runs, func(r v1alpha1.PastRuns) bool { return r == oldest })
		if after := oldest.Last.Add(time.Second); after.After(h.RunsRecordedSince.Time) {
			h.RunsRecordedSince = &metav1.Time{Time: after}
		}
	}
}

// cheapestRunPair returns the indexes of the entries with the same CronJob and outcome whose merge loses the least detail,
// or -1.
func cheapestRunPair(all []v1alpha1.PastRuns, now time.Time) (first, second int) {
	type kind struct {
		cronJob string
		outcome v1alpha1.Outcome
	}
	first, second = -1, -1
	least, latest := math.Inf(1), map[kind]int{}
	for i, r := range all {
		before, found := latest[kind{r.CronJob, r.Outcome}]
		latest[kind{r.CronJob, r.Outcome}] = i
		if !found {
			continue
		}
		if diagnosis.MergeIsLossless(all[before], r) {
			return before, i
		}
		if cost := mergeCost(all[before].First.Time, r.Last.Time, now); cost < least {
			least, first, second = cost, before, i
		}
	}
	return first, second
}
