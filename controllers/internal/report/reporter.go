// Package report publishes decisions as events on Jobs and locks, and in the log.
package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clientevents "k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
)

// Reporter creates the events about decisions. It is safe for concurrent use.
type Reporter struct {
	Events   clientevents.EventRecorder
	Live     client.Reader
	Clock    clock.PassiveClock
	Index    *queue.Index
	Reported *events.Deduplicator
}

// Report records the events for a stored decision. If it can't read the previous events, it reports nothing to waiters
// and returns an error.
func (r *Reporter) Report(ctx context.Context, v View, e protocol.Effects) error {
	for _, h := range e.Granted {
		if h.Ref != nil {
			r.Index.SetReported(v.Key, h.Ref.UID, true)
		}
		if h.Ref != nil && h.Ref.APIVersion != v1alpha1.SeveralLocks && h.RevokeTime == nil { // a multi-lock Job gets one event when it has all its locks
			r.Granted(v, h)
		}
	}
	for _, h := range e.Revoked {
		if stored, holds := (protocol.State{Status: v.Lock.Status}).Hold(h.Owner); holds {
			h = stored // it has the time of the revocation
		}
		r.Revoked(v, h)
	}
	for _, h := range e.Expired {
		r.warnLockAndJob(v, h.Ref, events.Expired, "Expire", "The lease of %s%s with fencing token %d was not renewed",
			Lead(attributionOf(v, h), h.AcquireTime.Time), holderName(v, h), h.FencingToken)
	}
	r.reportBlocker(v, e)
	r.reportBypassedQuota(v)
	r.reportSharedSlots(v)
	if len(v.Jobs) == 0 || len(e.Waiting)+len(e.Deferred)+len(e.MultiLockBlocked)+len(e.Ineligible)+len(e.OverCapacity)+len(v.BadRequests) == 0 {
		return nil
	}
	if err := r.Reported.LoadPrevious(ctx, r.Live, v.Key.Namespace); err != nil {
		return err
	}
	r.reportWaiting(v, e)
	r.reportMultiLock(v, e)
	r.reportDeferred(v, e)
	r.reportPause(v, e)
	for _, w := range e.Ineligible {
		if !v.IsCrossNamespace(w) {
			continue // it gets an event about its invalid request instead
		}
		if r.warnJob(v, w.Ref, events.LockNotFound, "Wait", "%s", missingLockMessage(v, w)) {
			r.warnCronJob(v, w)
		}
		r.Index.SetReported(v.Key, w.Ref.UID, true)
	}
	for _, w := range e.OverCapacity {
		if r.warnJob(v, w.Ref, events.TooManyPermits, "Wait", "Requests %d permits of DistLock %s, which has %d. %s",
			w.Permits, v.Key.Name, *v.Lock.Spec.Permits(), remedy.AddPermits.Text(remedy.RaiseCapacity(v.Lock.Spec))) {
			LogRejected(ctx, v.Key, w.Owner, protocol.ErrTooManyPermits)
		}
	}
	for _, b := range v.BadRequests {
		if r.Reported.MarkIfNew(b.Job.UID, events.BadRequest) {
			LogRejected(ctx, v.Key, objects.JobOwner(b.Job), b.Err)
			r.Events.Eventf(b.Job, v.Lock, corev1.EventTypeWarning, events.BadRequest, "Wait", "Not queued for DistLock %s: %v", v.Key.Name, b.Err)
		}
	}
	return nil
}

// reportWaiting records why each Job waits. It does not repeat the event when the holder or position changes, because
// each handover would then cost a write per waiter.
func (r *Reporter) reportWaiting(v View, e protocol.Effects) {
	for i, w := range e.Waiting {
		if v.State.Missing {
			if r.warnJob(v, w.Ref, events.LockNotFound, "Wait", "%s", missingLockMessage(v, w)) {
				r.warnCronJob(v, w)
			}
			r.Index.SetReported(v.Key, w.Ref.UID, false)
			continue
		}
		if w.Running {
			r.warnJob(v, w.Ref, events.RunningWithoutLock, "Suspend", "Suspending the Job, which is running without holding DistLock %s; the lock is not granted until its pods have terminated", v.Key.Name)
			continue
		}
		job := jobOf(v, w.Ref)
		if job == nil {
			continue
		}
		if v.Lock.Spec.Hub != nil && w.AtHub.Reason == "" {
			continue // the hub has not responded yet
		}
		if r.Reported.MarkIfNew(job.UID, events.Waiting) {
			position, total := r.positionOf(v.Lock, w)
			note := WhyWaiting(v, e.WhyWaiting(w))
			switch {
			case v.IsCrossNamespace(w):
				note = fmt.Sprint(e.WhyWaiting(w))
			case position > 0: // multi-lock requests have no position
				note += fmt.Sprintf("; position %d of %d", position, total)
			}
			r.Events.Eventf(job, v.Lock, corev1.EventTypeNormal, events.Waiting, "Wait", "Waiting for DistLock %s: %s", request.LockOf(job), note)
		}
		if i == 0 && errors.Is(e.BlockedBy, protocol.ErrCooldown) && r.Reported.MarkIfNew(job.UID, events.Cooldown) {
			r.Events.Eventf(job, v.Lock, corev1.EventTypeNormal, events.Cooldown, "Wait",
				"Next in the queue of DistLock %s, which is in cooldown for up to %d seconds (minHoldSeconds, lockDelaySeconds)", v.Key.Name, v.Lock.Status.ClosedSeconds)
		}
		r.Index.SetReported(v.Key, job.UID, true)
	}
}

// reportBypassedQuota warns on the holders that Kueue has tried to suspend.
func (r *Reporter) reportBypassedQuota(v View) {
	for _, h := range v.Lock.Status.Holders {
		if job := jobOf(v, h.Ref); job != nil && job.Annotations[v1alpha1.BypassesKueueAnnotation] != "" {
			r.warnJob(v, h.Ref, events.QuotaBypassed, "Grant", "Running without Kueue's quota, because only DistLock can suspend the Job. %s", remedy.UseKueueDefault)
		}
	}
}

// reportSharedSlots warns on the holders whose pods outnumber their slots.
func (r *Reporter) reportSharedSlots(v View) {
	for _, h := range v.Lock.Status.Holders {
		job := jobOf(v, h.Ref)
		if job == nil {
			continue
		}
		for _, p := range diagnosis.SharedSlots(job, protocol.SlotsOf(v.Lock.Status, h.Owner)) {
			r.warnJob(v, h.Ref, events.SlotShared, "Grant", "%s", p)
		}
	}
}

// reportDeferred reports why Jobs are passed over for now.
func (r *Reporter) reportDeferred(v View, e protocol.Effects) {
	for _, w := range e.Deferred {
		if job := jobOf(v, w.Ref); job != nil && r.Reported.MarkIfNew(job.UID, events.Waiting) {
			r.Events.Eventf(job, v.Lock, corev1.EventTypeNormal, events.Waiting, "Wait", "Waiting for DistLock %s: %s", request.LockOf(job), w.Deferred)
		}
	}
}

// warnCronJob reports a Job's missing lock on its CronJob, where the name has to be corrected.
func (r *Reporter) warnCronJob(v View, w protocol.Request) {
	job := jobOf(v, w.Ref)
	if cron := objects.CronJobReference(job); cron != nil {
		r.Events.Eventf(cron, job, corev1.EventTypeWarning, events.LockNotFound, "Wait", "Job %s: %s", job.Name, missingLockMessage(v, w))
	}
}

// reportMultiLock records why multi-lock Jobs wait.
func (r *Reporter) reportMultiLock(v View, e protocol.Effects) {
	for _, w := range e.MultiLockBlocked {
		job := jobOf(v, w.Ref)
		switch {
		case job == nil:
			continue
		case v.State.Missing && r.Reported.MarkIfNew(job.UID, events.BadRequest, v.Key.Name): // its other locks report the wait
			r.Events.Eventf(job, v.Lock, corev1.EventTypeWarning, events.LockNotFound, "Wait", "%s", missingLockMessage(v, w))
			r.warnCronJob(v, w)
		case !v.State.Missing && v.Lock.Spec.Hub != nil:
			r.warnJob(v, w.Ref, events.BadRequest, "Wait", "Can't acquire DistLock %s: %s. %s", v.Key.Name, WhyNotGranted(v, w), remedy.RecreateRequest)
		case !v.State.Missing && r.Reported.MarkIfNew(job.UID, events.Waiting):
			r.Events.Eventf(job, v.Lock, corev1.EventTypeNormal, events.Waiting, "Wait", "Waiting until DistLocks %s are free at the same time; %s: %s",
				request.LockOf(job), v.Key.Name, WhyNotGranted(v, w))
		}
		r.Index.SetReported(v.Key, job.UID, !v.State.Missing)
	}
}

// positionOf returns a request's queue position and the number of waiters. The stored queue takes
// precedence over the watch, which may not show an inherited position yet.
func (r *Reporter) positionOf(lock *v1alpha1.DistLock, w protocol.Request) (position, total int) {
	key := client.ObjectKeyFromObject(lock)
	position, total = r.Index.Position(key, w.Ref.UID)
	for _, h := range lock.Status.Holders {
		if h.Ref == nil {
			continue
		}
		if before, _ := r.Index.Position(key, h.Ref.UID); before > 0 {
			total--
			if before < position {
				position--
			}
		}
	}
	if stored, _ := protocol.PositionIn(lock.Status, w.Owner); position > 0 && stored > 0 {
		position = stored
	}
	return position, max(total, position)
}

// Granted records that a Job holds the lock, whether the controller or the previous holder granted it.
func (r *Reporter) Granted(v View, h v1alpha1.Hold) {
	if job := jobOf(v, h.Ref); job != nil && r.Reported.MarkIfNew(job.UID, events.Granted) {
		r.Events.Eventf(job, v.Lock, corev1.EventTypeNormal, events.Granted, "Grant",
			"Holds DistLock %s with fencing token %s%s%s", v.Key.Name, diagnosis.EventHold{Token: h.FencingToken, Mode: h.Mode}, shared(h), PermitsUnused(h, v1alpha1.PermitsAnnotation, request.FromJob(job).Permits))
	}
}

// Revoked records that the controller or an administrator has revoked a hold.
func (r *Reporter) Revoked(v View, h v1alpha1.Hold) {
	if queue.KindOf(h.Ref) == queue.Other || r.Reported.MarkIfNew(h.Ref.UID, events.Revoked) {
		why := cmp.Or(v.HubStops[h.Owner], v.Yielding[h.Owner])
		if why == "" && diagnosis.ExceededMaxHold(v.Lock.Spec, h) {
			why = fmt.Sprintf("it has reached spec.maxHoldSeconds (%d)", *v.Lock.Spec.MaxHoldSeconds)
		}
		if (protocol.State{Status: v.Lock.Status}).FailReason(h) == v1alpha1.ReasonSupersededWhileRunning {
			why = "a newer Job superseded it"
		}
		if why != "" {
			why = ", because " + why
		}
		r.warnLockAndJob(v, h.Ref, events.Revoked, "Revoke", "Revoked the hold of %s%s with fencing token %s%s",
			Lead(attributionOf(v, h), h.AcquireTime.Time), holderName(v, h), diagnosis.EventHold{Token: h.FencingToken}, why)
	}
}

// warnLockAndJob creates a warning on the lock, and one on the Job behind a hold.
func (r *Reporter) warnLockAndJob(v View, ref *v1alpha1.ObjectRef, reason, action, note string, args ...any) {
	var related runtime.Object
	if job := jobOf(v, ref); job != nil {
		related = job
		r.Index.SetReported(v.Key, job.UID, false)
		r.Events.Eventf(job, v.Lock, corev1.EventTypeWarning, reason, action, note, args...)
	}
	r.Events.Eventf(v.Lock, related, corev1.EventTypeWarning, reason, action, note, args...)
}

// warnJob records a warning on a Job unless it repeats the last one, and reports whether it did.
func (r *Reporter) warnJob(v View, ref *v1alpha1.ObjectRef, reason, action, note string, args ...any) bool {
	job := jobOf(v, ref)
	if job == nil || !r.Reported.MarkIfNew(job.UID, reason) {
		return false
	}
	r.Events.Eventf(job, v.Lock, corev1.EventTypeWarning, reason, action, note, args...)
	return true
}

// shared returns the text that marks a Shared hold in a message. Released plugins parse it.
func shared(h v1alpha1.Hold) string {
	if h.Mode == v1alpha1.Shared {
		return ", shared"
	}
	return ""
}

func jobOf(v View, ref *v1alpha1.ObjectRef) *batchv1.Job {
	if ref == nil {
		return nil
	}
	return v.Jobs[ref.UID]
}
