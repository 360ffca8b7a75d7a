package protocol

// One version of a Job does not show whether the Job can still have pods. A deleted Job shows nothing at all, although
// its pods may be running, or about to be created. A replica therefore keeps a JobRecord in the Job's entry in each
// lock's queue index, and Verdict judges the Job with it (rule: pods before the next).
//
// The Observe methods apply what the watches on Jobs and pods show, and the After methods what the replica has
// concluded from the lock or from live reads. Each watch can lag on its own, so they are called in any order. The grace
// period is the time after a Job's end in which a pod creation can still be in flight.
//
// The record is only in memory. A new replica has none, and gives a holder whose Job is already gone the full
// PodCreationGrace.

import (
	"strconv"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// JobRecord is all that a replica remembers about a Job's pods. Each lock has its own record of the Job, so that a
// hand-written hold affects no other lock. The zero value means that nothing is known.
type JobRecord struct {
	// Seen is the last version that the watch has shown, if Watched is true.
	Seen    JobState
	Watched bool
	// Gone reports whether the Job no longer exists. Seen may then be older than its last version.
	Gone bool
	// FoundDeleted reports whether the Job was already being deleted when the watch first showed it.
	FoundDeleted bool
	// DeletedWithHold reports whether a verdict has found the Job deleted while it held the lock. Unlike Gone, it outlasts
	// the earlier versions that a lagging watch delivers afterwards.
	DeletedWithHold bool
	// ListedAllPods reports whether a live list has shown every pod that the deleted Job can get.
	ListedAllPods bool
	// Evidence is what is known beyond Seen.
	Evidence PodEvidence
	// EndedAt is when the Job was first observed to be deleted, or to be decided while it held the lock. It is zero
	// before that.
	EndedAt time.Time
}

// PodEvidence is the latest conclusion about a Job's pods that its status may not reflect.
type PodEvidence int

const (
	// NoEvidence means that the watch is the only source.
	NoEvidence PodEvidence = iota
	// PodsLeft means that the Job may have pods, whatever its status says.
	PodsLeft
	// HoldEnded means that the Job's hold has ended, and that the Job has not been suspended since.
	HoldEnded
	// PodsEnded means that the Job has ended, and so have its pods.
	PodsEnded
)

// Observe returns the record after the watch has shown a version of the Job.
func (r JobRecord) Observe(j JobState) JobRecord {
	if j.Deleted { // no pod creation starts after a deletion, so the earlier state still applies
		r.FoundDeleted = r.FoundDeleted || !r.Watched
		j.HasAllPods = j.HasAllPods || r.Seen.HasAllPods
		if r.Seen.Pods == NoMorePods {
			j.Pods = NoMorePods
		}
	}
	r.Seen = j
	r.Watched = true
	r.Gone = false
	return r.With(r.Evidence)
}

// ObserveDeletion returns the record after the watch has shown that last was the Job's final version.
func (r JobRecord) ObserveDeletion(last JobState) JobRecord {
	last.Deleted = true
	last.Pods = OutlookOf(last)
	return r.Observe(last)
}

// ObservePod returns the record after the watch has shown a pod that may be running, although the Job has no hold. That
// watch can lag, so it does not override the end of the hold of a Job that is judged anyway.
func (r JobRecord) ObservePod() JobRecord {
	if r.Evidence == HoldEnded && r.RequestsLock() {
		return r
	}
	return r.With(PodsLeft)
}

// With returns the record with new evidence. A suspended Job requests the lock again, which overrides the end of its hold
// or its pods. The result is the same whichever of the two is observed first.
func (r JobRecord) With(e PodEvidence) JobRecord {
	requeued := r.Seen.Suspended && r.RequestsLock()
	switch {
	case requeued && e == PodsEnded:
		r.Evidence = PodsLeft
	case requeued && e == HoldEnded:
		r.Evidence = NoEvidence
	default:
		r.Evidence = e
	}
	return r
}

// StartGrace starts the grace period for late pods, unless it has started.
func (r JobRecord) StartGrace(now time.Time) JobRecord {
	if r.EndedAt.IsZero() {
		r.EndedAt = now
	}
	return r
}

// AfterHold returns the record after the Job's hold has ended.
func (r JobRecord) AfterHold() JobRecord {
	r.EndedAt = time.Time{}
	switch {
	case !r.RequestsLock():
		return r.With(PodsEnded)
	case r.Evidence == NoEvidence:
		return r.With(HoldEnded)
	}
	return r
}

// AfterEarlierHold returns the record of a deleted Job without a hold. lastToken is from the lock that has granted the Job's
// holds. If it has reached the token that Seen shows, that hold has ended, even if the replica has never seen it, and its
// grace period must not begin again.
//
// That does not apply to a Job that was requeued since. Neither does it if more is known of the Job's pods, because the Job
// may have created them after its hold, unless it was already deleted by then.
func (r JobRecord) AfterEarlierHold(lastToken int64) JobRecord {
	token, err := strconv.ParseInt(r.Seen.Token, 10, 64)
	if err != nil || token > lastToken {
		return r
	}
	requeued := r.Seen.RevokedToken >= token
	podsAreOfHold := r.Evidence == PodsLeft && r.DeletedWithHold
	if requeued || (r.Evidence != NoEvidence && !podsAreOfHold) {
		return r
	}
	return r.With(HoldEnded)
}

// AfterVerdict returns the record after a final answer of Verdict for the same arguments. now must not precede the read
// of j.
func (r JobRecord) AfterVerdict(a Answer, j JobState, h *v1alpha1.Hold, pods LivePods, now time.Time) JobRecord {
	if a == Recheck && !j.CanStart() {
		r = r.StartGrace(now)
	}
	if j.Deleted && h != nil {
		r.DeletedWithHold = true
	}
	if j.Deleted && r.isFull(pods) {
		r.ListedAllPods = true
	}
	switch {
	case a != Ended && j.Deleted && !r.MayHavePods():
		return r.With(PodsLeft)
	case a != Ended || h != nil:
		return r
	case j.Pods == StoppedUntilResumed:
		return r.With(NoEvidence)
	case !j.CanStart() && r.MayHavePods():
		return r.With(PodsEnded)
	}
	return r
}

// RequestsLock reports whether the watch shows a Job that waits for the lock, or has yet to stop.
func (r JobRecord) RequestsLock() bool {
	exists := r.Watched && !r.Gone
	stoppedForGood := r.Seen.Decided && r.Seen.IsAtRest()
	return exists && r.Seen.IsActive() && !stoppedForGood
}

// MayHavePods reports whether every decision about the lock must consider the Job, even after its deletion.
func (r JobRecord) MayHavePods() bool {
	if r.Evidence == PodsLeft || r.Evidence == PodsEnded {
		return r.Evidence == PodsLeft
	}
	return r.Watched && !r.Seen.Finished && !r.Seen.IsAtRest()
}

// NeedsVerdict reports whether an existing Job without a hold, whose cached state is j, must be judged from live reads.
func (r JobRecord) NeedsVerdict(j JobState) bool {
	if j.Decided && r.Evidence == PodsEnded {
		return false
	}
	return j.MayRun() || r.Evidence == PodsLeft
}
