// Package tell tells people what was decided about their locks: by events on Jobs and
// locks, and in the log.
package tell

import (
	"context"
	"errors"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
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
		t.tellLockAndJob(g, h.Ref, events.Expired, "Expire", fmt.Sprintf("The lease of %s with fencing token %d was not renewed", h.Owner, h.FencingToken))
	}
	t.tellObstacle(g, e)
	if len(g.Jobs) == 0 || len(e.Waiting)+len(e.Aside)+len(e.Barred)+len(e.NeverFit)+len(g.BadRequests) == 0 {
		return nil
	}
	if err := t.Told.ReadEarlier(ctx, t.Live, g.Key.Namespace); err != nil {
		return err
	}
	t.tellWaiting(g, e)
	t.tellAside(g, e)
	for _, w := range e.Barred {
		if !g.IsElsewhere(w) {
			continue // it is told what is wrong with it
		}
		t.tellJob(g, w.Ref, events.LockNotFound, "Wait", "%s", waitsForMissing(g, w))
		t.Contenders.NoteTold(g.Key, w.Ref.UID, true)
	}
	for _, w := range e.NeverFit {
		if t.tellJob(g, w.Ref, events.TooManyPermits, "Wait", "Asks for %d permits of DistLock %s, which has %d: %s, or delete the Job and create it with fewer in %s",
			w.Permits, g.Key.Name, *g.Lock.Spec.Permits(), protocol.HowToHaveMore(g.Lock.Spec), v1alpha1.PermitsAnnotation) {
			LogRefused(ctx, g.Key, w.Owner, protocol.ErrTooManyPermits)
		}
	}
	for _, b := range g.BadRequests {
		if t.Told.IsNew(b.Job.UID, events.BadRequest) {
			LogRefused(ctx, g.Key, objects.JobOwner(b.Job), b.Err)
			t.Events.Eventf(b.Job, g.Lock, corev1.EventTypeWarning, events.BadRequest, "Wait", "Is not queued for DistLock %s: %v", g.Key.Name, b.Err)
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
			t.tellJob(g, w.Ref, events.LockNotFound, "Wait", "%s", waitsForMissing(g, w))
			t.Contenders.NoteTold(g.Key, w.Ref.UID, false)
			continue
		}
		if w.Running {
			t.tellJob(g, w.Ref, events.RunsWithoutLock, "Suspend", "Runs without holding DistLock %s and is suspended; nobody is granted the lock before its pods have ended", g.Key.Name)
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
			place, of := t.placeOf(g.Lock, w)
			note := WhyWaiting(g, e.WhyWaiting(w))
			switch {
			case g.IsElsewhere(w):
				note = fmt.Sprint(e.WhyWaiting(w))
			case place > 0: // who wants several locks has none
				note += fmt.Sprintf("; place %d of %d", place, of)
			}
			t.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Waiting, "Wait", "Waits for DistLock %s: %s", objects.LockAnnotation(job), note)
		}
		if i == 0 && errors.Is(e.Why, protocol.ErrClosed) && t.Told.IsNew(job.UID, events.Closed) {
			t.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Closed, "Wait",
				"Is the next to get DistLock %s, which is closed for up to %d seconds (minHoldSeconds, lockDelaySeconds)", g.Key.Name, g.Lock.Status.ClosedSeconds)
		}
		t.Contenders.NoteTold(g.Key, job.UID, true)
	}
}

// waitsForMissing says that a lock does not exist. If it does not allow another namespace, those
// there are told the same.
func waitsForMissing(g gather.Facts, w protocol.Request) string {
	if g.IsElsewhere(w) {
		return fmt.Sprintf("Waits for DistLock %s: %s", g.Key, MissingToOthers)
	}
	return fmt.Sprintf("Waits for DistLock %s, which does not exist in this namespace: %s", g.Key.Name, g.Remedy)
}

// MissingToOthers is for those in other namespaces than a lock. It must not tell whether the lock
// exists.
const MissingToOthers = "it does not exist, or does not allow this namespace"

// tellAside tells Jobs that want several locks why they wait.
func (t *Teller) tellAside(g gather.Facts, e protocol.Effects) {
	for _, w := range e.Aside {
		job := jobOf(g, w.Ref)
		switch {
		case job == nil:
			continue
		case g.State.Missing && t.Told.IsNew(job.UID, events.BadRequest, g.Key.Name): // others of its locks say that it waits
			t.Events.Eventf(job, g.Lock, corev1.EventTypeWarning, events.LockNotFound, "Wait", "%s", waitsForMissing(g, w))
		case !g.State.Missing && g.Lock.Spec.Hub != nil:
			t.tellJob(g, w.Ref, events.BadRequest, "Wait", "Never gets DistLock %s: %s; delete the Job, and create it without this lock", g.Key.Name, WhyNotGranted(g, w))
		case !g.State.Missing && t.Told.IsNew(job.UID, events.Waiting):
			t.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Waiting, "Wait", "Waits until DistLocks %s are free at the same time; %s: %s",
				objects.LockAnnotation(job), g.Key.Name, WhyNotGranted(g, w))
		}
		t.Contenders.NoteTold(g.Key, job.UID, !g.State.Missing)
	}
}

// placeOf returns the place of a request among those that wait for a lock, and how many
// wait.
func (t *Teller) placeOf(lock *v1alpha1.DistLock, w protocol.Request) (place, of int) {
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
	return place, of
}

// Granted tells a Job that it holds the lock: when the controller grants it, or when it starts a Job to which
// the holder before has passed the lock.
func (t *Teller) Granted(g gather.Facts, h v1alpha1.Hold) {
	if job := jobOf(g, h.Ref); job != nil && t.Told.IsNew(job.UID, events.Granted) {
		t.Events.Eventf(job, g.Lock, corev1.EventTypeNormal, events.Granted, "Grant",
			"Holds DistLock %s with fencing token %d%s%s", g.Key.Name, h.FencingToken, shared(h), PermitsUnused(h, v1alpha1.PermitsAnnotation, job.Annotations[v1alpha1.PermitsAnnotation]))
	}
}

// Revoked tells people that a hold was revoked: when the controller decides it, or when it
// finds that an administrator did it.
func (t *Teller) Revoked(g gather.Facts, h v1alpha1.Hold) {
	if queue.KindOf(h.Ref) == queue.Other || t.Told.IsNew(h.Ref.UID, events.Revoked) {
		note := fmt.Sprintf("Revoked the hold of %s with fencing token %d", h.Owner, h.FencingToken)
		if why := g.AtHub.WhyStopped(h.Owner); why != "" {
			note += ", because " + why
		}
		t.tellLockAndJob(g, h.Ref, events.Revoked, "Revoke", note)
	}
}

// tellLockAndJob creates a warning on the lock, and one on the Job behind a hold.
func (t *Teller) tellLockAndJob(g gather.Facts, ref *v1alpha1.ObjectRef, reason, action, note string) {
	var related runtime.Object
	if job := jobOf(g, ref); job != nil {
		related = job
		t.Contenders.NoteTold(g.Key, job.UID, false)
		t.Events.Eventf(job, g.Lock, corev1.EventTypeWarning, reason, action, "%s", note)
	}
	t.Events.Eventf(g.Lock, related, corev1.EventTypeWarning, reason, action, "%s", note)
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

// tellObstacle tells what holds up the lock: on the lock, and on the next Job in the queue.
// It does so once for each hold and reason.
func (t *Teller) tellObstacle(g gather.Facts, e protocol.Effects) {
	o := g.Obstacle
	if o.Why == "" || !o.WorthTelling {
		return
	}
	note := fmt.Sprintf("DistLock %s is %s", g.Key.Name, WhyWaiting(g, e.Why)) // held by …, or not granted by …
	if t.Told.IsNew(g.Lock.UID, events.HeldUp, o.Name()) {
		var holder runtime.Object
		if job := jobOf(g, o.Hold.Ref); job != nil {
			holder = job
		}
		t.Events.Eventf(g.Lock, holder, corev1.EventTypeWarning, events.HeldUp, "Wait", "%s", note)
	}
	if next := jobOf(g, e.Waiting[0].Ref); next != nil && !g.IsElsewhere(e.Waiting[0]) && t.Told.IsNew(next.UID, events.HeldUp, o.Name()) {
		t.Events.Eventf(next, g.Lock, corev1.EventTypeWarning, events.HeldUp, "Wait", "%s", note)
	}
}

// shared is said of a hold beside which there may be others. The timeline reads this (package
// internal/timeline).
func shared(h v1alpha1.Hold) string {
	if h.Mode == v1alpha1.Shared {
		return ", shared"
	}
	return ""
}

// PermitsUnused returns a text for somebody who asked for permits of a lock without a
// capacity: they have no effect there. It is empty for everybody else.
func PermitsUnused(h v1alpha1.Hold, field, permits string) string {
	if h.Mode != v1alpha1.Exclusive || permits == "" || permits == "1" {
		return ""
	}
	return fmt.Sprintf(", alone: %s: %s counts only where the lock has a spec.capacity; set one, or leave it out", field, permits)
}

// WhyNotGranted says why a lock was not granted to somebody who doesn't wait.
func WhyNotGranted(g gather.Facts, r protocol.Request) string {
	switch {
	case g.IsElsewhere(r) && (g.State.Missing || r.Barred):
		return MissingToOthers
	case g.IsElsewhere(r) && !g.State.NeverFits(r.Waiter):
		return protocol.ErrHeld.Error()
	case g.State.Missing:
		return protocol.ErrMissing.Error()
	case r.Barred:
		return "its annotations ask for something impossible"
	case g.State.NeverFits(r.Waiter):
		return protocol.ErrTooManyPermits.Error()
	case g.Lock.Spec.Hub != nil && r.Aside:
		return "it lives in hub " + g.Lock.Spec.Hub.Name + ", and can't be taken together with others"
	case g.Lock.Spec.Hub != nil && r.AtHub.Why != "":
		return r.AtHub.Why
	case len(g.Lock.Status.Holders) > 0:
		return WhyWaiting(g, protocol.ErrHeld)
	case g.Lock.Status.ClosedSeconds > 0:
		return protocol.ErrClosed.Error()
	}
	return protocol.ErrQueued.Error()
}

// WhyWaiting says who holds the lock and, if it isn't simply work, what keeps the hold from
// ending.
func WhyWaiting(g gather.Facts, why error) string {
	holders := g.Lock.Status.Holders
	if !errors.Is(why, protocol.ErrHeld) || len(holders) == 0 {
		return fmt.Sprint(why)
	}
	h := holders[0]
	if g.Obstacle.Why != "" {
		h = g.Obstacle.Hold
	}
	s := fmt.Sprintf("held by %s with fencing token %d since %s", holderName(h), h.FencingToken, gather.TimeText(h.AcquireTime.Time))
	if more := len(holders) - 1; more > 0 {
		s += fmt.Sprintf(" and %d more", more)
	}
	if g.Obstacle.Why != "" {
		s += "; " + g.Obstacle.Why
	}
	return s
}

// holderName returns the owner of a hold. The owner of a claim's hold is only a uid, so the
// name of the claim is added.
func holderName(h v1alpha1.Hold) string {
	if queue.KindOf(h.Ref) == queue.Claim {
		return h.Owner + " (" + gather.ClaimText(h.Ref) + ")"
	}
	return h.Owner
}

func jobOf(g gather.Facts, ref *v1alpha1.ObjectRef) *batchv1.Job {
	if ref == nil {
		return nil
	}
	return g.Jobs[ref.UID]
}
