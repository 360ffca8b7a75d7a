// Package objects reads Jobs, LockClaims and pods: what they ask of a lock, how far they
// are, and which of their fields the cache has to keep.
package objects

import (
	"slices"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// JobFacts describes the progress of a Job.
type JobFacts struct {
	protocol.JobVerdict
	Lock       string // as annotated
	Once       string // the run-once work, as annotated now
	Token      string // of the hold that the Job was last resumed for; an annotation of the pod template
	Revoked    int64  // the last token that was revoked or withdrawn
	Suspended  bool   // spec.suspend
	HasAllPods bool   // started, and has all the pods that it gets unless one fails
	MostPods   int32  // how many pods it may have at a time; zero: it has not started
	HasNoPod   bool   // neither suspended nor finished, and has no pod
	Draining   bool   // suspended, and the Job controller still counts pods
	Deleted    bool   // has a deletionTimestamp
}

// FactsOf returns the facts about a Job. A Job from the cache has all that it needs.
func FactsOf(job *batchv1.Job) JobFacts {
	r := request.FromJob(job)
	f := JobFacts{
		JobVerdict: jobstate.Verdict(job), Lock: r.Lock, Once: r.Work, Revoked: r.RevokedToken,
		Token:     job.Spec.Template.Annotations[v1alpha1.TokenAnnotation],
		Suspended: ptr.Deref(job.Spec.Suspend, false),
		Deleted:   job.DeletionTimestamp != nil,
	}
	f.Draining = f.Suspended && (job.Status.Active > 0 || ptr.Deref(job.Status.Terminating, 0) > 0)
	parallelism := ptr.Deref(job.Spec.Parallelism, 1)
	completions := ptr.Deref(job.Spec.Completions, parallelism)
	f.HasAllPods = f.Started && completions <= parallelism && job.Status.Active+job.Status.Succeeded >= completions
	if f.Started {
		f.MostPods = min(parallelism, max(completions-job.Status.Succeeded, 1))
	}
	f.HasNoPod = !f.Suspended && !f.Finished && job.Status.Active == 0
	return f
}

// SameAnnotations reports whether two versions of a Job agree in the annotations that the controller reads.
func SameAnnotations(a, b *batchv1.Job) bool {
	return !slices.ContainsFunc(jobAnnotations, func(key string) bool { return a.Annotations[key] != b.Annotations[key] })
}

// HasCondition reports whether this condition of a Job is true.
func HasCondition(job *batchv1.Job, t batchv1.JobConditionType) bool {
	return jobstate.Condition(job, t) != nil
}

// IsActive reports whether the Job is neither finished nor being deleted.
func (f JobFacts) IsActive() bool { return !f.Finished && !f.Deleted }

// CanStart reports whether the Job gets pods if it is resumed: it is neither deleted nor decided.
func (f JobFacts) CanStart() bool { return !f.Decided && !f.Deleted }

// MayRun reports whether the Job may have pods now, or get some.
func (f JobFacts) MayRun() bool { return f.IsActive() && (!f.Stopped || f.Draining) }

// Done returns the run-once work that the Job has done under its lock, as annotated now, or "".
func (f JobFacts) Done() string {
	if !f.Succeeded || f.Token == "" {
		return ""
	}
	return f.Once
}

// phase returns how far the Job is, for its place in the queue.
func (f JobFacts) phase() queue.Phase {
	switch {
	case f.Pods == protocol.NoMorePods:
		return queue.Over
	case f.Deleted:
		return queue.Deleting
	case !f.Suspended:
		return queue.Running
	case !f.Stopped:
		return queue.Stopping
	case f.Draining || f.NeedsStartTime:
		return queue.Draining
	case f.Decided:
		return queue.Over
	}
	return queue.Waiting
}

// WasResumedFor reports whether the Job was last resumed for this hold.
func (f JobFacts) WasResumedFor(h v1alpha1.Hold) bool { return f.Token == TokenText(h) }

// WasRequeuedAfter reports whether the Job was put back into the queue after this hold was
// revoked. A resume that was decided before that is refused.
func (f JobFacts) WasRequeuedAfter(h v1alpha1.Hold) bool {
	return f.Revoked >= h.FencingToken // greater if it has lost several locks
}

// AsHolder returns what the Job itself shows about a hold. Work and Allowed stay unset.
func (f JobFacts) AsHolder(h v1alpha1.Hold) protocol.JobHolder {
	return protocol.JobHolder{
		Holder:     protocol.Holder{MultiLock: protocol.IsMultiLock(f.Lock), Withdrawn: f.WasRequeuedAfter(h)},
		JobVerdict: f.JobVerdict, Suspended: f.Suspended, Resumed: f.WasResumedFor(h), WasGranted: f.Token != "",
	}
}

// TokenText returns the fencing token of a hold, as annotations have it.
func TokenText(h v1alpha1.Hold) string { return strconv.FormatInt(h.FencingToken, 10) }

// CanResume reports whether the Job can be resumed for this hold.
func (f JobFacts) CanResume(h v1alpha1.Hold) bool {
	return f.Pods == protocol.StoppedUntilResumed && h.RevokeTime == nil && !f.WasResumedFor(h)
}

// OutOfSync reports whether the Job does not do what the hold stands for: it is suspended
// although it was resumed for this hold, or it runs although it was not.
func (f JobFacts) OutOfSync(h v1alpha1.Hold) bool {
	return f.IsActive() && f.Suspended == f.WasResumedFor(h)
}

// JobOwner returns the owner name of a Job's hold.
func JobOwner(job *batchv1.Job) string { return protocol.JobOwner(job.Name, job.UID) }
