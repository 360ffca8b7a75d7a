package report

import (
	"context"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// reportWaiter records why a Job waits. It does not repeat the event when the holder or position changes, because
// each handover would then cost a write per waiter.
func (r *Reporter) reportWaiter(ctx context.Context, v View, w protocol.Request, job *batchv1.Job) {
	wait := v.Explain(w)
	_, hubResponded := v.HubResponses[w.Owner]
	switch {
	case w.Ineligible && !v.IsCrossNamespace(w) && wait.Cause != diagnosis.CauseMissing: // it is one of v.BadRequests
	case w.Ineligible, v.State.Missing:
		r.reportMissingLock(v, w, job, wait)
		// A rejected Job from an allowed namespace stays unreported, so that the metrics see it at any queue position.
		allowed := protocol.Allows(v.Lock.Spec, v.Key.Namespace, job.Namespace)
		r.Index.SetReported(v.Key, job.UID, w.Ineligible && !allowed)
	case w.Running:
		r.warnJob(v, w.Ref, events.RunningWithoutLock, "Suspend", "Stopping the Job, which is running without holding DistLock %s; the lock is not granted until its pods have terminated", v.Key.Name)
	case wait.Cause == diagnosis.CauseRejected && !w.MultiLock:
		if r.warnJob(v, w.Ref, events.TooManyPermits, "Wait", "Can't acquire DistLock %s: %s", v.Key.Name, wait) {
			LogRejected(ctx, v.Key, w.Owner, protocol.ErrTooManyPermits)
		}
	case wait.Cause == diagnosis.CauseRejected:
		r.warnJob(v, w.Ref, events.BadRequest, "Wait", "Can't acquire DistLock %s: %s", v.Key.Name, wait)
		r.Index.SetReported(v.Key, job.UID, true)
	case v.Lock.Spec.Hub == nil, hubResponded, w.Deferred != "":
		if r.Reported.MarkIfNew(job.UID, events.Waiting) {
			r.Events.Eventf(job, v.Lock, corev1.EventTypeNormal, events.Waiting, "Wait", "%s", r.waitingNote(v, w, job, wait))
		}
		if w.Deferred == "" {
			r.Index.SetReported(v.Key, job.UID, true)
		}
	}
}

func (r *Reporter) waitingNote(v View, w protocol.Request, job *batchv1.Job, wait diagnosis.Wait) string {
	if w.MultiLock && w.Deferred == "" {
		return fmt.Sprintf("Waiting until DistLocks %s are free at the same time; %s: %s", request.LockOf(job), v.Key.Name, wait.Text)
	}
	note := fmt.Sprintf("Waiting for DistLock %s: %s", request.LockOf(job), wait.Text)
	if w.Deferred != "" || v.IsCrossNamespace(w) {
		return note
	}
	if position, total := r.positionOf(v.Lock, w); position > 0 {
		note += fmt.Sprintf("; position %d of %d", position, total)
	}
	return note
}

// reportMissingLock warns on a Job, and on its CronJob, where the name has to be corrected.
func (r *Reporter) reportMissingLock(v View, w protocol.Request, job *batchv1.Job, wait diagnosis.Wait) {
	lock := request.LockOf(job)
	var isNew bool
	if w.MultiLock {
		lock = v.Key.Name
		isNew = r.Reported.MarkMissingLock(job.UID, lock)
	} else {
		isNew = r.Reported.MarkIfNew(job.UID, events.LockNotFound)
	}
	if !isNew {
		return
	}
	note := fmt.Sprintf("Waiting for DistLock %s: %s", lock, wait)
	r.Events.Eventf(job, v.LockSeenFrom(job.Namespace), corev1.EventTypeWarning, events.LockNotFound, "Wait", "%s", note)
	if cron := objects.CronJobReference(job); cron != nil {
		r.Events.Eventf(cron, job, corev1.EventTypeWarning, events.LockNotFound, "Wait", "Job %s: %s", job.Name, note)
	}
}

// reportCooldown reports a cooldown to the Job that is next in the queue.
func (r *Reporter) reportCooldown(v View, e protocol.Effects) {
	if len(e.Waiting) == 0 {
		return
	}
	job, wait := jobOf(v, e.Waiting[0].Ref), v.Explain(e.Waiting[0])
	if job != nil && wait.Cause == diagnosis.CauseCooldown && r.Reported.MarkIfNew(job.UID, events.Cooldown) {
		r.Events.Eventf(job, v.Lock, corev1.EventTypeNormal, events.Cooldown, "Wait", "Next in the queue of DistLock %s: %s", v.Key.Name, wait)
	}
}

// positionOf returns a request's queue position and the number of waiters. The stored queue takes
// precedence over the watch, which may not show an inherited position yet. The position is zero if it is
// unknown, as for a Job beyond the stored queue that a pause moves ahead.
func (r *Reporter) positionOf(lock *v1alpha1.DistLock, w protocol.Request) (position, total int) {
	key := client.ObjectKeyFromObject(lock)
	position, total = r.Index.Position(key, w.Ref.UID)
	indexed := position
	for _, ref := range holdersAndPauses(lock.Status) {
		if other, _ := r.Index.Position(key, ref.UID); other > 0 {
			total--
			if other < indexed {
				position--
			}
		}
	}
	stored, _ := protocol.DisplayedPosition(lock.Status, w.Owner)
	movesAhead := protocol.State{Status: lock.Status}.StoredPauseOrder().MovesAhead(w)
	if position > 0 && (stored > 0 || movesAhead) {
		position = stored
	}
	return position, max(total, position)
}

// holdersAndPauses returns the requests that are no waiters, although the index can count them.
func holdersAndPauses(s v1alpha1.DistLockStatus) (refs []*v1alpha1.ObjectRef) {
	for _, h := range s.Holders {
		if h.Ref != nil {
			refs = append(refs, h.Ref)
		}
	}
	for _, w := range s.Queue {
		if protocol.IsPauseWaiter(w) {
			refs = append(refs, w.Ref)
		}
	}
	return refs
}
