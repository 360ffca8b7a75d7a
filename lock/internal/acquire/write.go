package acquire

import (
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/clock"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/view"
)

// errSuperseded means that a decision does not apply to the state that its batch has reached.
var errSuperseded = errors.New("the lock has changed")

// proposal is the part of a write that a request is responsible for.
type proposal struct {
	base   *v1alpha1.DistLock // the replaced version, which does not have the request's hold
	status v1alpha1.DistLockStatus
	sent   clock.Instant
}

// write stores a decision, as the next batch allows. done is false if the request must decide again, and
// err is then errSuperseded if the view already shows why.
func (t *target) write(ctx context.Context, kind view.Kind, intended decision) (done bool, err error) {
	r, known, began := t.request, t.view.Version(), time.Now()
	var p proposal
	result := t.view.Commit(ctx, view.Change{
		Kind: kind, Conn: r.backend.Requests, Timeout: retry.RequestTimeout, Until: began.Add(standbyTime(ctx)),
		Apply: func(lock *v1alpha1.DistLock, s protocol.State) (protocol.State, error) {
			d := t.decideOn(lock, s)
			if !t.mayWrite(lock, s, d, intended) {
				return s, errSuperseded
			}
			p = proposal{lock, d.next.Status, t.now()}
			return *d.next, nil
		},
	})
	r.progress.recordContention(result.Delayed)
	if result.Uncertain || result.Err == nil {
		t.seen = p.base
		t.outcomeUnknown = result.Uncertain
	}
	switch err = result.Err; {
	case err == nil:
		t.leaseStart = p.sent
		t.findGrant(result.Stored)
		return true, nil
	case errors.Is(err, errSuperseded), errors.Is(err, view.ErrNotWritten):
		return false, errSuperseded
	case apierrors.IsConflict(err), transport.NotSent(err): // an earlier write of this request might still be stored
		return false, nil
	case ctx.Err() != nil:
		if result.Uncertain {
			r.progress.unblock(began)
		}
		return false, nil
	case !retry.Rejected(err):
		r.progress.BlockedBy(fmt.Errorf("writing DistLock %s: %w", lockerr.LockName(t.view.Name), lockerr.Unavailable(err)))
		return false, nil
	case kind == view.Standby: // the rejection can concern another change
		return false, nil
	}
	return t.handleRejection(err, p, known)
}

// mayWrite reports whether d, which was decided on the state s of a batch, can replace the intended decision.
func (t *target) mayWrite(lock *v1alpha1.DistLock, s protocol.State, d, intended decision) bool {
	switch {
	case d.next == nil, (d.denied == nil) != (intended.denied == nil):
		return false
	case view.HoldOf(lock, t.request.owner) != nil: // its lease began before this write (rule: the holder stops first)
		return false
	case d.expired != nil: // the claim of that hold must have been deleted
		return intended.expired != nil && intended.expired.Owner == d.expired.Owner
	case d.denied == nil && int(s.Status.Waiting) > len(s.Status.Queue): // a release makes room for those waiters (rule: order)
		return intended.next != nil && t.decide(lock).denied == nil
	}
	return true
}

// handleRejection is the end of write if the API server has rejected it. known is the view's earlier Version.
func (t *target) handleRejection(err error, p proposal, known int64) (done bool, _ error) {
	r := t.request
	switch {
	case apierrors.IsNotFound(err):
		t.outcomeUnknown = false
		t.view.ObserveMissing(known)
		return true, lockerr.NoLock(r.backend.Namespace, t.view.Name)
	case retry.DeniedByPolicy(err) && !t.guarded: // it can still acquire a free lock
		t.guarded = true
		return false, nil
	case retry.DeniedByPolicy(err) && r.claim != nil: // the controller grants the lock
		return true, nil
	case apierrors.IsInvalid(err):
		err = remedy.ExplainInvalid(p.status, err)
	}
	return true, fmt.Errorf("writing DistLock %s: %w", lockerr.LockName(t.view.Name), err)
}
