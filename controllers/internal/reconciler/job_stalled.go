package reconciler

// The Job controller can miss the event of a pod that it has created. It then keeps expecting that pod, and does
// nothing for the Job, which holds its lock without a pod. The expectation expires, but only a change to the Job
// triggers the next sync. So after each decision, this file touches such holders: it sets an annotation that has no
// other effect.

import (
	"context"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// touchInterval exceeds the five minutes after which the Job controller stops expecting a pod whose creation it has missed.
const touchInterval = 330 * time.Second

// resyncStalledJobs changes each holder that has had no pod for touchInterval, because a stalled Job controller syncs a Job
// only after a change. Every replica keeps the time, and the leader writes. It returns when to call it again.
func (w *jobWriter) resyncStalledJobs(ctx context.Context, d *decision) (recheck time.Duration) {
	now := w.cluster.Clock.Now()
	for _, h := range d.Stored.Status.Holders {
		if h.Ref == nil || d.Jobs[h.Ref.UID] == nil {
			continue
		}
		job, notes := d.Jobs[h.Ref.UID], w.tracker.Notes(d.Stored.UID, h)
		switch {
		case !awaitsJobController(job, h):
			notes.PodlessSince = time.Time{}
		case notes.PodlessSince.IsZero():
			notes.PodlessSince = now
		case now.Sub(notes.PodlessSince) < touchInterval, !w.cluster.Leads():
		case w.touch(ctx, job):
			notes.PodlessSince = now
		default:
			recheck = PollInterval
		}
		if !notes.PodlessSince.IsZero() {
			recheck = protocol.Soonest(recheck, touchInterval-now.Sub(notes.PodlessSince))
		}
		w.tracker.SetNotes(d.Stored.UID, h, notes)
	}
	return recheck
}

// awaitsJobController reports whether a holder has no pod, and the Job controller has to create one, or to record the
// Job's outcome or suspension.
func awaitsJobController(job *batchv1.Job, h v1alpha1.Hold) bool {
	state := workload.StateOf(job)
	scaledToZero := workload.IsScaledToZero(job) && !state.Suspended
	mayStartPods := state.WasResumedFor(h) && state.Pods == protocol.MayStartPods
	return mayStartPods && job.Status.Active == 0 && !scaledToZero
}

// touch reports false if it should be retried soon.
func (w *jobWriter) touch(ctx context.Context, job *batchv1.Job) bool {
	mark := objects.SetAnnotation(v1alpha1.TouchedAnnotation, w.cluster.Clock.Now().UTC().Format(time.RFC3339))
	err := w.cluster.Client.Patch(ctx, job.DeepCopy(), objects.JobPatch{objects.Test("/metadata/uid", job.UID), mark}, patchOptions(job))
	if err != nil {
		log.FromContext(ctx).Error(err, "can't touch a holder without pods", "job", job.Name)
	}
	return err == nil || IsRejection(err)
}
