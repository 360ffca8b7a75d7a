package protocol

import (
	"slices"
	"time"
)

// JobOutcome is how a Job ends. It is irreversible once the Job has the condition SuccessCriteriaMet
// or FailureTarget.
type JobOutcome int

// The values of JobOutcome.
const (
	Undecided JobOutcome = iota
	Success
	Failure
)

// JobState has the fields of a Job that its verdict depends on. Package jobstate reads them.
type JobState struct {
	// Deleted reports whether the Job is gone or has a deletionTimestamp.
	Deleted bool
	// Suspended is spec.suspend, and HasSuspendedCondition the Job controller's acknowledgment.
	Suspended, HasSuspendedCondition bool
	HasStartTime                     bool
	// Outcome and Reason are those of the condition that decided the Job.
	Outcome JobOutcome
	Reason  string
	// Final reports whether the Job is Complete or Failed.
	Final bool
	// Completions is spec.completions. It is nil for a work queue.
	Completions *int32
	// Active is status.active, and Succeeded the number of successes that the status records.
	Active, Succeeded int32
	// Uncounted is the number of pods whose work has succeeded, and that the Job controller tracks but
	// has yet to record. It is zero unless the pods were read.
	Uncounted int32
	// StopsWithin is how long those pods can take to terminate, or zero if all of them have.
	StopsWithin time.Duration
}

// PodOutlook says whether the Job controller can still create a pod for a Job.
type PodOutlook int

const (
	// MayStartPods means that the Job can get a pod at any time, whatever its pods have done so far.
	MayStartPods PodOutlook = iota
	// StoppedUntilResumed means that the Job gets no pod unless DistLock resumes it.
	StoppedUntilResumed
	// MayStartLatePods means that only a sync that has yet to see the Job's end can create a pod.
	MayStartLatePods
	// NoMorePods means that the Job never gets another pod.
	NoMorePods
)

// JobVerdict is what DistLock may conclude about a Job.
type JobVerdict struct {
	Pods PodOutlook
	// Stopped and Started report whether the Job controller has acknowledged spec.suspend as true or false.
	Stopped, Started bool
	// Decided reports whether the outcome is irreversible. Such a Job no longer requests its lock.
	Decided bool
	// DecidedByKubernetes reports whether the Job controller decided it, and so already knows it.
	DecidedByKubernetes bool
	// Finished reports whether the Job is Complete or Failed, or was ended while it was waiting.
	Finished bool
	// Succeeded reports whether the Job's pods have done its work.
	Succeeded bool
	// NeedsStartTime reports whether the Job can't finish, because its suspension cleared status.startTime.
	NeedsStartTime bool
	// Counting reports whether a pod's success has yet to be recorded, and Completing whether that
	// would complete the Job. Both only ever delay a decision, because the success can still be lost.
	Counting, Completing bool
	// StopsWithin is as in JobState.
	StopsWithin time.Duration
}

// Verdict decides whether a Job can still start a pod, and whether its work has succeeded. It
// relies only on what the Job's status records. A pod's phase proves neither, because the Job
// controller may never count that pod. docs/development/design.md has the argument.
func (j JobState) Verdict() JobVerdict {
	gaveUp := j.Outcome != Undecided && slices.Contains(GiveUpReasons, j.Reason)
	v := JobVerdict{
		Stopped:  j.Suspended && (j.HasSuspendedCondition || !j.HasStartTime),
		Started:  !j.Suspended && j.HasStartTime && !j.HasSuspendedCondition,
		Decided:  j.Outcome != Undecided,
		Finished: j.Final || gaveUp && j.Suspended,
	}
	v.DecidedByKubernetes = v.Decided && !gaveUp && !slices.Contains(FailReasons, j.Reason)
	v.Succeeded = v.Decided && !gaveUp && j.hasDoneItsWork()
	v.NeedsStartTime = v.Decided && !v.Finished && !j.Deleted && j.Suspended && !j.HasStartTime
	v.Counting = !v.Decided && j.Uncounted > 0
	v.Completing, v.StopsWithin = v.Counting && j.wouldComplete(), j.StopsWithin
	v.Pods = j.outlook(v)
	return v
}

// hasDoneItsWork also holds for a Job that failed, for example at a deadline, after all its pods had
// succeeded. It doesn't hold for a Job that completed because it was scaled to zero completions.
func (j JobState) hasDoneItsWork() bool {
	return j.Succeeded > 0 && (j.Outcome == Success || j.Completions != nil && *j.Completions > 0 && j.Succeeded >= *j.Completions)
}

func (j JobState) wouldComplete() bool {
	if j.Completions == nil {
		return j.Uncounted >= j.Active
	}
	return j.Succeeded+j.Uncounted >= *j.Completions
}

func (j JobState) outlook(v JobVerdict) PodOutlook {
	switch {
	case v.Finished, j.Deleted && v.Stopped:
		return NoMorePods
	case j.Deleted, v.Decided:
		return MayStartLatePods
	case v.Stopped:
		return StoppedUntilResumed
	}
	return MayStartPods
}

// countingGrace is how long a revoked Job keeps running so that the Job controller can record
// finished pods. That controller batches pod events for a second.
const countingGrace = 3 * time.Second

// DefersStop reports whether to wait before suspending or failing a Job, which could discard a pod's
// success. A Job with other work is stopped after countingGrace, because its pods may keep succeeding.
// A pod that doesn't terminate in time, as on a lost node, is not waited for.
func (v JobVerdict) DefersStop(revokedFor time.Duration) bool {
	inTime := v.StopsWithin == 0 || revokedFor < v.StopsWithin+countingGrace
	return v.Decided || v.Completing && inTime || v.Counting && revokedFor < countingGrace
}
