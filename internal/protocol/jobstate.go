package protocol

import (
	"strconv"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// PodOutlook is whether the Job controller can still create a pod for a Job.
type PodOutlook int

const (
	// MayStartPods means that the Job can get a pod at any time, whatever its pods have done so far.
	MayStartPods PodOutlook = iota
	// StoppedUntilResumed means that the Job gets no pod unless DistLock resumes it.
	StoppedUntilResumed
	// MayStartLatePods means that the Job has ended, but a pod creation may still be in flight.
	MayStartLatePods
	// NoMorePods means that the Job never gets another pod.
	NoMorePods
)

// JobState is what DistLock may conclude about a Job. Package jobstate derives it, and docs/development/design.md
// has a diagram.
type JobState struct {
	Pods PodOutlook
	// Lock and Once are the Job's lock annotation and run-once work.
	Lock, Once string
	// Token is that of the hold for which the Job was last resumed, and RevokedToken the last that was revoked or withdrawn.
	Token        string
	RevokedToken int64
	// WasGranted reports whether DistLock has ever resumed the Job. Until then, the pods of an adopted Job can
	// succeed although they were interrupted.
	WasGranted bool

	// Suspended is spec.suspend. Stopped and Started report whether the Job controller has acknowledged it as true or false.
	Suspended, Stopped, Started bool
	// Draining reports whether the Job is suspended and still has pods.
	Draining bool
	// HasAllPods reports whether the Job has started and gets no further pod unless one fails. HasNoPod reports
	// whether it should have a pod and has none.
	HasAllPods, HasNoPod bool
	// MaxPods is how many pods the Job can have at a time, or zero before it has started.
	MaxPods int32

	// Deleted reports whether the Job is gone or has a deletionTimestamp.
	Deleted bool
	// Decided reports whether the outcome is irreversible. Such a Job no longer requests its lock.
	Decided bool
	// DecidedByKubernetes reports whether the Job controller decided it, and so is creating no pod.
	DecidedByKubernetes bool
	// Finished reports whether the Job is Complete or Failed, or was ended while it was waiting.
	Finished bool
	// Succeeded reports whether the Job's pods have done its work.
	Succeeded bool
	// NeedsStartTime reports whether the Job can't finish, because its suspension cleared status.startTime.
	NeedsStartTime bool

	// Counting reports whether a pod's success has yet to be recorded, and Completing whether that would complete
	// the Job. Both only ever delay a decision, because the success can still be lost.
	Counting, Completing bool
	// StopsWithin is how long those pods can take to terminate, or zero if all of them have.
	StopsWithin time.Duration
}

// DeletedJob returns the state of a Job that is gone.
func DeletedJob() JobState { return JobState{Deleted: true, Pods: MayStartLatePods} }

// TokenText returns the fencing token of a hold as an annotation value.
func TokenText(h v1alpha1.Hold) string { return strconv.FormatInt(h.FencingToken, 10) }

// IsActive reports whether the Job is neither finished nor being deleted.
func (j JobState) IsActive() bool { return !j.Finished && !j.Deleted }

// CanStart reports whether the Job gets pods if it is resumed.
func (j JobState) CanStart() bool { return !j.Decided && !j.Deleted }

// MayRun reports whether the Job may have pods now or later.
func (j JobState) MayRun() bool { return j.IsActive() && (!j.Stopped || j.Draining) }

// SucceededWork returns the run-once work that the Job has completed under its lock, or "".
func (j JobState) SucceededWork() string {
	if !j.Succeeded || !j.WasGranted {
		return ""
	}
	return j.Once
}

// WasResumedFor reports whether the Job was last resumed for this hold.
func (j JobState) WasResumedFor(h v1alpha1.Hold) bool { return j.Token == TokenText(h) }

// WasRequeuedAfter reports whether the Job records that it must not start under this hold. Its revoked token is
// greater if it has lost several locks.
func (j JobState) WasRequeuedAfter(h v1alpha1.Hold) bool { return j.RevokedToken >= h.FencingToken }

// CanResume reports whether the Job can be resumed for this hold.
func (j JobState) CanResume(h v1alpha1.Hold) bool {
	return j.Pods == StoppedUntilResumed && h.RevokeTime == nil && !j.WasResumedFor(h)
}

// OutOfSync reports whether an active Job is suspended although it was resumed for this hold, or the reverse.
func (j JobState) OutOfSync(h v1alpha1.Hold) bool {
	return j.IsActive() && j.Suspended == j.WasResumedFor(h)
}

// countingGrace is how long a revoked Job keeps running so that the Job controller can record
// finished pods. That controller batches pod events for a second.
const countingGrace = 3 * time.Second

// DefersStop reports whether to wait before suspending or failing a Job, which could discard a pod's
// success. A Job with other work is stopped after countingGrace, because its pods may keep succeeding.
// A pod that doesn't terminate in time, as on a lost node, is not waited for.
func (j JobState) DefersStop(revokedFor time.Duration) bool {
	inTime := j.StopsWithin == 0 || revokedFor < j.StopsWithin+countingGrace
	return j.Decided || j.Completing && inTime || j.Counting && revokedFor < countingGrace
}
