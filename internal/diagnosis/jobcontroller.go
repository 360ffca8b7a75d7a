package diagnosis

import (
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"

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
	if !state.Suspended && h.PodsEnded.IsZero() {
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
	return awaitingJobController(reason, now.Sub(h.PodsEnded), "its pods have ended, and the Job controller has not recorded that yet")
}

// failing diagnoses a Job whose outcome is decided, and whose pod the Job controller has yet to delete.
func (h Holder) failing(now time.Time) Blocker {
	decision := workload.Decision(h.Job)
	detail := fmt.Sprintf("the Job has ended (%s), and the Job controller has not deleted its pods yet", decision.Reason)
	return awaitingJobController(ForPods, now.Sub(decision.LastTransitionTime.Time), detail)
}

// CountsEndedPod reports whether a Job still counts a pod, although the snapshot shows that all have ended. It is false if
// the snapshot may lack the Job's pods.
func (u *Usage) CountsEndedPod(job *batchv1.Job) bool {
	return u.hasPodsOf(job) && len(u.pods[job.UID]) == 0 && workload.CountsLivePod(job)
}

func (u *Usage) hasPodsOf(job *batchv1.Job) bool {
	return u.pods != nil && job.Namespace == u.Key.Namespace
}
