// Package tell tells people what was decided about their locks: by events on Jobs and
// locks, and in the log.
package tell

import (
	"context"
	"errors"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// Teller tells people what was decided. It is safe for concurrent use.
type Teller struct{ *gather.Reader }

// Tell creates events about a stored decision, on its lock and Jobs. It must know what the
// Jobs that wait have been told already. If it can't find out, it tells them nothing and
// fails.
func (t *Teller) Tell(ctx context.Context, g gather.Facts, e protocol.Effects) error {
	for _, h := range e.Granted {
		if h.Ref != nil {
			t.Contenders.NoteTold(g.Key, h.Ref.UID, true)
		}
		if h.Ref != nil && h.Ref.APIVersion != v1alpha1.SeveralLocks && h.RevokeTime == nil { // who wants several is told when it has all
			t.Granted(g, h)
		}
	}
	for _, h := range e.Revoked {
		t.Revoked(g, h)
	}
	for _, h := range e.Expired {
		t.tellLockAndJob(g, h.Ref, events.Expired, "Expire", "The lease of %s with fencing token %d was not renewed", h.Owner, h.FencingToken)
	}
	t.tellBlocker(g, e)
	t.tellBypassedQuota(g)
	if len(g.Jobs) == 0 || len(e.Waiting)+len(e.Deferred)+len(e.MultiLockBlocked)+len(e.Barred)+len(e.NeverFit)+len(g.BadRequests) == 0 {
		return nil
	}
	if err := t.Told.ReadEarlier(ctx, t.Live, g.Key.Namespace); err != nil {
		return err
	}
	t.tellWaiting(g, e)
	t.tellMultiLock(g, e)
	t.tellDeferred(g, e)
	t.tellPause(g, e)
	for _, w := range e.Barred {
		if !g.IsElsewhere(w) {
			continue // it is told what is wrong with it
		}
		if t.tellJob(g, w.Ref, events.LockNotFound, "Wait", "%s", waitsForMissing(g, w)) {
			t.tellCronJob(g, w)
		}
		t.Contenders.NoteTold(g.Key, w.Ref.UID, true)
	}
	for _, w := range e.NeverFit {
		if t.tellJob(g, w.Ref, events.TooManyPermits, "Wait", "Requests %d permits of DistLock %s, which has %d: %s, or recreate the Job with a lower %s",
			w.Permits, g.Key.Name, *g.Lock.Spec.Permits(), protocol.HowToHaveMore(g.Lock.Spec), v1alpha1.PermitsAnnotation) {
			LogRefused(ctx, g.Key, w.Owner, protocol.ErrTooManyPermits)
		}
	}
	for _, b := range g.BadRequests {
		if t.Told.IsNew(b.Job.UID, events.BadRequest) {
			LogRefused(ctx, g.Key, objects.JobOwner(b.Job), b.Err)
			t.Events.Eventf(b.Job, g.Lock, corev1.EventTypeWarning, events.BadRequest, "Wait", "Not queued for DistLock %s: %v", g.Key.Name, b.Err)
		}
	}
	return nil
}

// tellWaiting tells Jobs why they wait. It tells them only once, and not again when the
// holder or the place in the queue changes. Otherwise each handover would cost a write for
// each Job.
func (t *Teller) tellWaiting(g gather.Facts, e protocol.Effects) {
	for i, w := range e.Waiting {
		if g.State.Missing {
			if t.tellJob(g, w.Ref, events.LockNotFound, "Wait", "%s", waitsForMissing(g, w)) {
				t.tellCronJob(g, w)
			}
			t.Contenders.NoteTold(g.Key, w.Ref.UID, false)
			continue
		}
		if w.Running {
			t.tellJob(g, w.Ref, events.RunsWithoutLock, "Suspend", "Suspending the Job, which is running without holding DistLock %s; the lock is not granted until its pods have terminated", g.Key.Name)
			continue
		}
		job := jobOf(g, w.Ref)
		if job == nil {
			continue
		}
		if g.Lock.Spec.Hub != nil && w.AtHub.Why == "" {
			continue // the hub has yet to say why
		}
		if t.Told.IsNew(job.UID, events.Waiting) {
			place, of := t.positionOf(g.Lock, w)
			note := WhyWaiting(g, e.WhyWaiting(w))
			switch {
			case g.IsElsewhere(w):
				note = fmt.Sprint(e.WhyWaiting(w))
			case place > 0: // who wants several locks has none
				note += fmt.Sprintf("; position %d of %d", place, of)
			}
			t.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Waiting, "Wait", "Waiting for DistLock %s: %s", request.LockOf(job), note)
		}
		if i == 0 && errors.Is(e.Why, protocol.ErrClosed) && t.Told.IsNew(job.UID, events.Closed) {
			t.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Closed, "Wait",
				"Next in the queue of DistLock %s, which is in cooldown for up to %d seconds (minHoldSeconds, lockDelaySeconds)", g.Key.Name, g.Lock.Status.ClosedSeconds)
		}
		t.Contenders.NoteTold(g.Key, job.UID, true)
	}
}

// tellBypassedQuota warns on the holders that Kueue has tried to suspend.
func (t *Teller) tellBypassedQuota(g gather.Facts) {
	for _, h := range g.Lock.Status.Holders {
		if job := jobOf(g, h.Ref); job != nil && job.Annotations[v1alpha1.BypassesKueueAnnotation] != "" {
			t.tellJob(g, h.Ref, events.QuotaBypassed, "Grant", "Running without Kueue's quota, because only DistLock can suspend the Job. %s", diagnosis.QuotaRemedy)
		}
	}
}

// tellDeferred reports why Jobs are passed over for now.
func (t *Teller) tellDeferred(g gather.Facts, e protocol.Effects) {
	for _, w := range e.Deferred {
		if job := jobOf(g, w.Ref); job != nil && t.Told.IsNew(job.UID, events.Waiting) {
			t.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Waiting, "Wait", "Waiting for DistLock %s: %s", request.LockOf(job), w.Deferred)
		}
	}
}

// tellCronJob reports a Job's missing lock on its CronJob, where the name has to be corrected.
func (t *Teller) tellCronJob(g gather.Facts, w protocol.Request) {
	job := jobOf(g, w.Ref)
	if owner := metav1.GetControllerOfNoCopy(job); owner != nil && owner.Kind == "CronJob" {
		cron := &corev1.ObjectReference{APIVersion: owner.APIVersion, Kind: owner.Kind, Namespace: job.Namespace, Name: owner.Name, UID: owner.UID}
		t.Events.Eventf(cron, job, corev1.EventTypeWarning, events.LockNotFound, "Wait", "Job %s: %s", job.Name, waitsForMissing(g, w))
	}
}

// tellMultiLock tells Jobs that want several locks why they wait.
func (t *Teller) tellMultiLock(g gather.Facts, e protocol.Effects) {
	for _, w := range e.MultiLockBlocked {
		job := jobOf(g, w.Ref)
		switch {
		case job == nil:
			continue
		case g.State.Missing && t.Told.IsNew(job.UID, events.BadRequest, g.Key.Name): // others of its locks say that it waits
			t.Events.Eventf(job, g.Lock, corev1.EventTypeWarning, events.LockNotFound, "Wait", "%s", waitsForMissing(g, w))
			t.tellCronJob(g, w)
		case !g.State.Missing && g.Lock.Spec.Hub != nil:
			t.tellJob(g, w.Ref, events.BadRequest, "Wait", "Can't acquire DistLock %s: %s; recreate the Job without this lock", g.Key.Name, WhyNotGranted(g, w))
		case !g.State.Missing && t.Told.IsNew(job.UID, events.Waiting):
			t.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Waiting, "Wait", "Waiting until DistLocks %s are free at the same time; %s: %s",
				request.LockOf(job), g.Key.Name, WhyNotGranted(g, w))
		}
		t.Contenders.NoteTold(g.Key, job.UID, !g.State.Missing)
	}
}

// positionOf returns a request's queue position and the number of waiters. The stored queue takes
// precedence over the watch, which may not show an inherited position yet.
func (t *Teller) positionOf(lock *v1alpha1.DistLock, w protocol.Request) (place, of int) {
	key := client.ObjectKeyFromObject(lock)
	place, of = t.Contenders.Position(key, w.Ref.UID)
	for _, h := range lock.Status.Holders {
		if h.Ref == nil {
			continue
		}
		if before, _ := t.Contenders.Position(key, h.Ref.UID); before > 0 {
			of--
			if before < place {
				place--
			}
		}
	}
	if stored, _ := protocol.PlaceIn(lock.Status, w.Owner); place > 0 && stored > 0 {
		place = stored
	}
	return place, max(of, place)
}

// Granted tells a Job that it holds the lock: when the controller grants it, or when it starts a Job to which
// the holder before has passed the lock.
func (t *Teller) Granted(g gather.Facts, h v1alpha1.Hold) {
	if job := jobOf(g, h.Ref); job != nil && t.Told.IsNew(job.UID, events.Granted) {
		t.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Granted, "Grant",
			"Holds DistLock %s with fencing token %s%s%s", g.Key.Name, diagnosis.EventHold{Token: h.FencingToken, Mode: h.Mode}, shared(h), PermitsUnused(h, v1alpha1.PermitsAnnotation, request.FromJob(job).Permits))
	}
}

// Revoked tells people that a hold was revoked: when the controller decides it, or when it
// finds that an administrator did it.
func (t *Teller) Revoked(g gather.Facts, h v1alpha1.Hold) {
	if queue.KindOf(h.Ref) == queue.Other || t.Told.IsNew(h.Ref.UID, events.Revoked) {
		why := g.AtHub.WhyStopped(h.Owner)
		if (protocol.State{Status: g.Lock.Status}).FailReason(h) == v1alpha1.ReasonSupersededWhileRunning {
			why = "a newer Job superseded it"
		}
		if why != "" {
			why = ", because " + why
		}
		t.tellLockAndJob(g, h.Ref, events.Revoked, "Revoke", "Revoked the hold of %s with fencing token %s%s", h.Owner, diagnosis.EventHold{Token: h.FencingToken}, why)
	}
}

// tellLockAndJob creates a warning on the lock, and one on the Job behind a hold.
func (t *Teller) tellLockAndJob(g gather.Facts, ref *v1alpha1.ObjectRef, reason, action, note string, args ...any) {
	var related runtime.Object
	if job := jobOf(g, ref); job != nil {
		related = job
		t.Contenders.NoteTold(g.Key, job.UID, false)
		t.Events.Eventf(job, g.Lock, corev1.EventTypeWarning, reason, action, note, args...)
	}
	t.Events.Eventf(g.Lock, related, corev1.EventTypeWarning, reason, action, note, args...)
}

// tellJob creates a warning on a Job, unless the Job was last told the same. It reports
// whether it did.
func (t *Teller) tellJob(g gather.Facts, ref *v1alpha1.ObjectRef, reason, action, note string, args ...any) bool {
	job := jobOf(g, ref)
	if job == nil || !t.Told.IsNew(job.UID, reason) {
		return false
	}
	t.Events.Eventf(job, g.Lock, corev1.EventTypeWarning, reason, action, note, args...)
	return true
}

// shared marks a Shared hold. Released plugins parse it.
func shared(h v1alpha1.Hold) string {
	if h.Mode == v1alpha1.Shared {
		return ", shared"
	}
	return ""
}

func jobOf(g gather.Facts, ref *v1alpha1.ObjectRef) *batchv1.Job {
	if ref == nil {
		return nil
	}
	return g.Jobs[ref.UID]
}
