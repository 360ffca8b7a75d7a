package reconciler

// This file tells a bound claim why it waits. A new message alone is not worth a write, because each handover would then
// rewrite every waiter. The exception is a notice: something that the claim's creator needs to know.

import (
	"context"
	"errors"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// awaitsAllLocks is the usual message of a waiting multi-lock claim.
const awaitsAllLocks = "waiting until all its locks exist and are free at the same time"

// waitingCondition returns the reason and message for a waiting claim. The locks of a multi-lock claim must agree on the
// reason, or they would keep overwriting it.
func waitingCondition(d *decision, req protocol.Request, c *v1alpha1.LockClaim, wait diagnosis.Wait) (reason, message string) {
	message = fmt.Sprintf("waiting for DistLock %s: %s", c.Spec.LockName, wait)
	switch {
	case req.MultiLock && d.isParentFor(req):
		message = awaitsAllLocks + "; " + d.Key.Name + ": " + wait.String()
	case req.Ineligible, d.State.Missing && !req.MultiLock:
		return v1alpha1.ReasonLockNotFound, message
	case wait.Cause == diagnosis.CauseKeyNotCreated: // one key of a multi-lock claim
		message = fmt.Sprintf("waiting for DistLock %s: %s", d.Key.Name, wait) // see lockclaim.KeyRejection
	case req.MultiLock && d.InHub[c.UID] != "":
		message = "can't acquire all its locks: DistLock " + d.InHub[c.UID] + " is a hub lock and can't be part of a multi-lock request"
	case req.MultiLock && wait.Cause == diagnosis.CausePaused:
		message = awaitsAllLocks + "; " + d.Key.Name + ": " + wait.Text
	case req.MultiLock && wait.Cause != diagnosis.CauseDeferred:
		message = awaitsAllLocks
	case d.State.ExceedsCapacity(req.Waiter):
		return v1alpha1.ReasonTooManyPermits, message
	case wait.Cause == diagnosis.CauseHubRejected:
		message = diagnosis.WaitReason{Cause: wait.Cause, Lock: c.Spec.LockName, Message: wait.Text}.String()
	}
	return v1alpha1.ReasonWaiting, message
}

// notice is what the message of a waiting claim tells beyond an ordinary wait.
type notice int

const (
	noNotice notice = iota
	pauseNotice
	parentNotice
	hubRejectionNotice
	keyRejectionNotice
)

// namesSeveralLocks differs from protocol.Request.MultiLock, which is false at the lock that the claim is collecting.
func namesSeveralLocks(c *v1alpha1.LockClaim) bool { return protocol.IsMultiLock(c.Spec.LockName) }

// noticeOf returns the notice that this lock has for a request.
func noticeOf(d *decision, req protocol.Request, c *v1alpha1.LockClaim, wait diagnosis.Wait) notice {
	switch {
	case wait.Cause == diagnosis.CauseKeyNotCreated:
		return keyRejectionNotice
	case wait.Cause == diagnosis.CauseHubRejected:
		return hubRejectionNotice
	case d.isParentFor(req):
		return parentNotice
	case len(d.Pauses) > 0 && !namesSeveralLocks(c):
		return pauseNotice
	}
	return noNotice
}

// shownNotice returns the notice that a claim shows. A rejection is stored in the claim. Of the others, the leader
// remembers the one that it would otherwise leave or repeat.
func (w *claimWriter) shownNotice(d *decision, req protocol.Request, c *v1alpha1.LockClaim) notice {
	_, hubResponded := d.Hub.responses[req.Owner] // until it does, its rejection stands
	switch {
	case lockclaim.QuotesKeyRejection(c):
		return keyRejectionNotice
	case hubResponded && diagnosis.ClaimWaitReason(c).Cause == diagnosis.CauseHubRejected:
		return hubRejectionNotice
	case !w.replica.Reported.Has(c.UID, events.ClaimNotice):
		return noNotice
	case namesSeveralLocks(c):
		return parentNotice
	}
	return pauseNotice
}

// replaces reports whether a message with this notice must replace one with the shown notice.
func (n notice) replaces(shown notice, multiLock bool) bool {
	switch {
	case n == keyRejectionNotice: // its text can change with each attempt, and each write causes an attempt
		return shown != keyRejectionNotice
	case multiLock: // its locks would keep overwriting each other; clearKeyRejections removes a rejection
		return n != noNotice && shown == noNotice
	}
	return n != noNotice || shown != noNotice
}

// reportWaiting writes the reason for waiting to each waiting claim that has no lease.
func (w *claimWriter) reportWaiting(ctx context.Context, d *decision) error {
	var errs []error
	for _, req := range d.Effects.NotGranted() {
		c := d.Claims[req.Ref.UID]
		if c != nil && c.Spec.LeaseDurationSeconds == nil {
			errs = append(errs, w.reportWaiter(ctx, d, req, c))
		}
	}
	return errors.Join(errs...)
}

// reportWaiter writes the reason for waiting to a claim. Only the leader replaces a message, because replicas can disagree.
func (w *claimWriter) reportWaiter(ctx context.Context, d *decision, req protocol.Request, c *v1alpha1.LockClaim) error {
	wait := d.view().Explain(req)
	reason, message := waitingCondition(d, req, c, wait)
	next := noticeOf(d, req, c, wait)
	var err error
	if w.cluster.Leads() && next.replaces(w.shownNotice(d, req, c), namesSeveralLocks(c)) {
		err = w.showNotice(ctx, c, next, reason, message)
	} else {
		err = w.setNotGranted(ctx, c, reason, message)
	}
	w.replica.Index.SetReported(d.Key, c.UID, err == nil && (reason == v1alpha1.ReasonWaiting || req.Ineligible))
	return err
}

// showNotice writes a claim's reason and message, unless it already has them, and remembers the notice for shownNotice.
func (w *claimWriter) showNotice(ctx context.Context, c *v1alpha1.LockClaim, n notice, reason, message string) error {
	next := c.DeepCopy()
	if lockclaim.SetCondition(next, metav1.ConditionFalse, reason, message) {
		if err := w.writeStatus(ctx, next); err != nil {
			return err
		}
	}
	if n == pauseNotice || n == parentNotice {
		w.replica.Reported.MarkIfNew(c.UID, events.ClaimNotice)
	} else {
		w.replica.Reported.Clear(c.UID, events.ClaimNotice)
	}
	return nil
}
