package diagnosis

import (
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// This file diagnoses the holders that are waiting for the Job controller. All Jobs of a cluster share its rate limit, so
// a healthy one can be minutes behind.

// awaitingJobController returns the blocker of a Job whose next step is up to the Job controller.
func awaitingJobController(reason Reason, lasts time.Duration, detail string) Blocker {
	return Blocker{
		Reason: reason, Lasts: lasts, Detail: detail,
		Stalled: true, NormalFor: slowHolderGrace, Remedy: remedy.CheckJobController.Text(),
	}
}

// finishing diagnoses a Job whose outcome is decided and whose pods have terminated.
func (h Holder) finishing(now time.Time) Blocker {
	decision := workload.Decision(h.Job)
	lasts := now.Sub(decision.LastTransitionTime.Time)
	if lasts < Grace || !workload.AwaitsFinalizerRemoval(h.Job) {
		return Blocker{Reason: ForHolder}
	}
	detail := fmt.Sprintf("the Job has ended (%s), and the Job controller has not removed the finalizer %s from its pods", decision.Reason, batchv1.JobTrackingFinalizer)
	return awaitingJobController(ForPods, lasts, detail)
}

// stopping diagnoses the Job of a revoked hold, unless one of its pods is terminating.
func (h Holder) stopping(now time.Time) Blocker {
	const stops = "the hold was revoked and ends when the Job has stopped"
	state := workload.StateOf(h.Job)
	if !state.Suspended && h.podsEnded.IsZero() {
		return Blocker{Reason: ForPods, Detail: stops}
	}
	if !state.Suspended { // DistLock lets the Job controller count a success first
		return h.counting(ForPods, now)
	}
	requeued := request.FromJob(h.Job).Since // set by the suspension, which can be much later than the revocation
	lasts := min(now.Sub(h.RevokeTime.Time), now.Sub(requeued))
	if !state.Stopped {
		return awaitingJobController(ForPods, lasts, "the hold was revoked, and the Job controller has not acknowledged the Job's suspension")
	}
	return awaitingJobController(ForPods, 0, stops) // its last pod may have just terminated
}

// counting diagnoses a Job that still counts a pod, although all its pods have ended.
func (h Holder) counting(reason Reason, now time.Time) Blocker {
	return awaitingJobController(reason, now.Sub(h.podsEnded), "its pods have ended, and the Job controller has not recorded that yet")
}

// failing diagnoses a Job whose outcome is decided, and whose pod the Job controller has yet to delete.
func (h Holder) failing(now time.Time) Blocker {
	decision := workload.Decision(h.Job)
	detail := fmt.Sprintf("the Job has ended (%s), and the Job controller has not deleted its pods yet", decision.Reason)
	return awaitingJobController(ForPods, now.Sub(decision.LastTransitionTime.Time), detail)
}

// CountsEndedPod reports whether a Job, which may be nil, still counts a pod although all its pods have ended.
func CountsEndedPod(job *batchv1.Job, hasLivePod bool) bool {
	return job != nil && !hasLivePod && workload.CountsLivePod(job)
}

// WithPodsEnded returns the holder with the time since which its Job has been counting a pod that has ended, if it is.
// end is a time by which the Job's terminated pods had ended, or zero if that is not known.
func (h Holder) WithPodsEnded(hasLivePod bool, end time.Time) Holder {
	if CountsEndedPod(h.Job, hasLivePod) {
		h.podsEnded = end
	}
	return h
}

// WithPods returns the holder with all pods of its Job, including those that have terminated.
func (h Holder) WithPods(all []corev1.Pod) Holder {
	h.Pods = slices.DeleteFunc(slices.Clone(all), func(p corev1.Pod) bool { return workload.IsTerminal(&p) })
	if h.Job == nil {
		return h
	}
	return h.WithPodsEnded(len(h.Pods) > 0, workload.PodsOf(h.Job, all...).LastProgress())
}

// CountsEndedPod is the function of that name for the snapshot's pods. It is false if the snapshot may lack the Job's pods.
func (u *Usage) CountsEndedPod(job *batchv1.Job) bool {
	return u.knowsPodsOf(job) && CountsEndedPod(job, includesLivePod(u.pods[job.UID]))
}

func (u *Usage) knowsPodsOf(job *batchv1.Job) bool { return u.hasPodsOf.Has(job.Namespace) }

// JobsWithEndedPods returns the Jobs for which CountsEndedPod is true. To tell whether such a holder is stuck, Pods must
// include its terminated pods.
func (s *Snapshot) JobsWithEndedPods() (jobs []*batchv1.Job) {
	pods := s.podsByJob()
	for _, job := range s.Jobs {
		if s.HasPodsOf.Has(job.Namespace) && !workload.IsUnguarded(job) && CountsEndedPod(job, includesLivePod(pods[job.UID])) {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

func includesLivePod(pods []corev1.Pod) bool {
	return slices.ContainsFunc(pods, func(p corev1.Pod) bool { return !workload.IsTerminal(&p) })
}
