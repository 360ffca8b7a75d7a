// Package objects reads Jobs, LockClaims and pods: what they ask of a lock, how far they
// are, and which of their fields the cache has to keep.
package objects

import (
	"slices"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// JobFacts describes the progress of a Job.
type JobFacts struct {
	Lock        string // as annotated
	Once        string // the work that it does only once
	Token       string // of the hold that the Job was last resumed for; an annotation of the pod template
	Revoked     string // token of the last hold that the Job lost by a revocation
	Suspended   bool   // spec.suspend
	Stopped     bool   // suspended, and the Job controller has acknowledged it
	Started     bool   // not suspended, and the Job controller has acknowledged it
	HasAllPods  bool   // started, and has all the pods that it gets unless one fails
	MostPods    int32  // how many pods it may have at a time; zero: it has not started
	HasNoPod    bool   // neither suspended nor finished, and has no pod
	Draining    bool   // suspended, and the Job controller still counts pods
	Finished    bool   // Complete or Failed, or it has given up waiting
	Ending      bool   // its outcome is decided
	CantFinish  bool   // its outcome is decided, but its suspension has cleared the start time that it needs to finish
	Complete    bool
	Deleted     bool // has a deletionTimestamp
	NeedsOnePod bool // it is complete when one pod has succeeded
	Succeeded   bool // the Job controller has seen one of its pods succeed
}

// FactsOf returns the facts about a Job. A Job from the cache has all that it needs.
func FactsOf(job *batchv1.Job) JobFacts {
	r := request.FromJob(job)
	f := JobFacts{
		Lock:      r.Lock,
		Once:      r.Work,
		Revoked:   job.Annotations[v1alpha1.RevokedTokenAnnotation],
		Token:     job.Spec.Template.Annotations[v1alpha1.TokenAnnotation],
		Suspended: ptr.Deref(job.Spec.Suspend, false),
		Finished:  HasCondition(job, batchv1.JobComplete) || HasCondition(job, batchv1.JobFailed),
		Complete:  HasCondition(job, batchv1.JobComplete),
		Deleted:   job.DeletionTimestamp != nil,
		NeedsOnePod: ptr.Deref(job.Spec.Completions, 0) == 1 && job.Spec.SuccessPolicy == nil &&
			ptr.Deref(job.Spec.CompletionMode, batchv1.NonIndexedCompletion) == batchv1.NonIndexedCompletion,
		Succeeded: job.Status.Succeeded > 0 ||
			(job.Status.UncountedTerminatedPods != nil && len(job.Status.UncountedTerminatedPods.Succeeded) > 0),
	}
	f.noteOutcome(job)
	suspendedTrue := HasCondition(job, batchv1.JobSuspended)
	f.Stopped = f.Suspended && (suspendedTrue || job.Status.StartTime == nil)
	f.Draining = f.Suspended && (job.Status.Active > 0 || ptr.Deref(job.Status.Terminating, 0) > 0)
	f.Started = !f.Suspended && job.Status.StartTime != nil && !suspendedTrue
	parallelism := ptr.Deref(job.Spec.Parallelism, 1)
	completions := ptr.Deref(job.Spec.Completions, parallelism)
	f.HasAllPods = f.Started && completions <= parallelism && job.Status.Active+job.Status.Succeeded >= completions
	if f.Started {
		f.MostPods = min(parallelism, max(completions-job.Status.Succeeded, 1))
	}
	f.HasNoPod = !f.Suspended && !f.Finished && job.Status.Active == 0
	return f
}

// noteOutcome sets the facts about a Job whose outcome is decided.
func (f *JobFacts) noteOutcome(job *batchv1.Job) {
	ending := diagnosis.Condition(job, batchv1.JobFailureTarget, batchv1.JobSuccessCriteriaMet)
	if ending == nil {
		return
	}
	// A Job that gave up gets no pod, although it has a start time.
	f.Ending, f.Finished = true, f.Finished || f.Suspended && slices.Contains(protocol.GiveUpReasons, ending.Reason)
	f.CantFinish = f.Waits() && f.Suspended && job.Status.StartTime == nil
}

// SameAnnotations reports whether two versions of a Job have the same distlock.dev/ annotations.
func SameAnnotations(a, b *batchv1.Job) bool {
	for _, job := range []*batchv1.Job{a, b} {
		for key := range job.Annotations {
			if a.Annotations[key] != b.Annotations[key] && strings.HasPrefix(key, v1alpha1.GroupVersion.Group+"/") {
				return false
			}
		}
	}
	return true
}

// HasCondition reports whether this condition of a Job is true.
func HasCondition(job *batchv1.Job, t batchv1.JobConditionType) bool {
	for _, c := range job.Status.Conditions {
		if c.Type == t {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}

// Waits reports whether the Job wants the lock, or runs without it.
func (f JobFacts) Waits() bool { return !f.Finished && !f.Deleted }

// CanStart reports whether a Job that is resumed gets pods: it is neither deleted nor about to end.
func CanStart(job *batchv1.Job) bool {
	f := FactsOf(job)
	return f.Waits() && !f.Ending
}

// MayRun reports whether the Job may have pods now, or get some.
func (f JobFacts) MayRun() bool { return f.Waits() && (!f.Stopped || f.Draining) }

// Done returns the work that the Job has done, if it is to be done only once, and has succeeded.
func (f JobFacts) Done() string {
	if !f.Complete {
		return ""
	}
	return f.Once
}

// phase returns how far the Job is, for its place in the queue.
func (f JobFacts) phase() queue.Phase {
	switch {
	case f.Finished || f.Deleted && f.Stopped:
		return queue.Over
	case f.Deleted:
		return queue.Deleting
	case !f.Suspended:
		return queue.Running
	case !f.Stopped:
		return queue.Stopping
	case f.Draining || f.CantFinish:
		return queue.Draining
	}
	return queue.Waiting
}

// WasResumedFor reports whether the Job was last resumed for this hold.
func (f JobFacts) WasResumedFor(h v1alpha1.Hold) bool { return f.Token == TokenText(h) }

// WasRequeuedAfter reports whether the Job was put back into the queue after this hold was
// revoked. A resume that was decided before that is refused.
func (f JobFacts) WasRequeuedAfter(h v1alpha1.Hold) bool {
	revoked, err := strconv.ParseInt(f.Revoked, 10, 64)
	return err == nil && revoked >= h.FencingToken // greater if it has lost several locks
}

// AsHolder returns what the Job itself shows about a hold. Allowed and OnlyPodSucceeded stay unset.
func (f JobFacts) AsHolder(h v1alpha1.Hold) protocol.JobHolder {
	return protocol.JobHolder{
		Holder:  protocol.Holder{Work: f.Once, MultiLock: protocol.IsMultiLock(f.Lock), Withdrawn: f.WasRequeuedAfter(h)},
		Deleted: f.Deleted && !f.Finished, Stopped: f.Stopped, Suspended: f.Suspended, Resumed: f.WasResumedFor(h),
		Finished: f.Finished, Ending: f.Ending, Done: f.Done(),
	}
}

// TokenText returns the fencing token of a hold, as annotations have it.
func TokenText(h v1alpha1.Hold) string { return strconv.FormatInt(h.FencingToken, 10) }

// CanResume reports whether the Job can be resumed for this hold.
func (f JobFacts) CanResume(h v1alpha1.Hold) bool {
	return f.Waits() && h.RevokeTime == nil && f.Stopped && !f.WasResumedFor(h)
}

// OutOfSync reports whether the Job does not do what the hold stands for: it is suspended
// although it was resumed for this hold, or it runs although it was not.
func (f JobFacts) OutOfSync(h v1alpha1.Hold) bool {
	return f.Waits() && f.Suspended == f.WasResumedFor(h)
}

// JobOwner returns the owner name of a Job's hold.
func JobOwner(job *batchv1.Job) string { return protocol.JobOwner(job.Name, job.UID) }

// IsOfLastRun returns a function that reports whether a pod belongs to this Job, and was
// created since the Job was last resumed. Pods of an earlier run may still be there.
func IsOfLastRun(job *batchv1.Job) func(corev1.Pod) bool {
	return func(p corev1.Pod) bool {
		return metav1.IsControlledBy(&p, job) && p.Annotations[v1alpha1.TokenAnnotation] == job.Spec.Template.Annotations[v1alpha1.TokenAnnotation]
	}
}
