package acquire

import (
	"cmp"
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

// writeResult is what has become of a request's write.
type writeResult int

const (
	// stored means that the lock has the change.
	stored writeResult = iota
	// leftAlone means that there is nothing that the client may write.
	leftAlone
	// rejected means that the request must fail.
	rejected
	// notApplied means that the view shows why the request must decide again.
	notApplied
	// unsuccessful means that the request must read the lock and decide again.
	unsuccessful
)

// isSettled reports whether the request need not decide again.
func (r writeResult) isSettled() bool { return r != notApplied && r != unsuccessful }

// proposal is the part of a write that a request is responsible for.
type proposal struct {
	base   *v1alpha1.DistLock // the replaced version, which does not have the request's hold
	status v1alpha1.DistLockStatus
	sent   clock.Instant
}

// write stores a decision, as the next batch allows. The error is nil unless the write was rejected.
func (t *target) write(ctx context.Context, kind view.Kind, intended decision) (writeResult, error) {
	r, known, began := t.request, t.view.Version(), time.Now()
	var p proposal
	result := t.view.Commit(ctx, view.Change{
		Kind: kind, Conn: r.backend.Requests, Timeout: retry.RequestTimeout, Until: began.Add(standbyTime(ctx)),
		Apply: func(lock *v1alpha1.DistLock, s protocol.State) (protocol.State, error) {
			d := t.decideOn(lock, s)
			if !t.mayWrite(lock, s, d, intended) {
				return s, view.ErrNotWritten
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
	switch err := result.Err; {
	case err == nil:
		t.leaseStart = p.sent
		t.findGrant(result.Stored)
		return stored, nil
	case errors.Is(err, view.ErrNotWritten):
		return notApplied, nil
	case apierrors.IsConflict(err), transport.NotSent(err): // an earlier write of this request might still be stored
	case ctx.Err() != nil:
		if result.Uncertain {
			r.progress.unblock(began)
		}
		if t.hasChangedSince(p.base, known) { // the API server is storing writes, if slowly
			r.progress.recordContention(time.Now())
		}
	case !retry.Rejected(err):
		r.progress.BlockedBy(fmt.Errorf("writing DistLock %s: %w", lockerr.LockName(t.view.Name), lockerr.Unavailable(err)))
	case kind != view.Standby: // otherwise the rejection can concern another change
		return t.handleRejection(err, p, known)
	}
	return unsuccessful, nil
}

// hasChangedSince reports whether the view has a later version than the base of a write. Without a base, it compares with
// known, the view's earlier Version.
func (t *target) hasChangedSince(base *v1alpha1.DistLock, known int64) bool {
	if base == nil {
		return t.view.Version() > known
	}
	return view.IsOlder(base, cmp.Or(t.view.Latest(), base))
}

// mayWrite reports whether d, which was decided on the state s of a batch, can replace the intended decision.
func (t *target) mayWrite(lock *v1alpha1.DistLock, s protocol.State, d, intended decision) bool {
	switch {
	case d.next == nil, (d.denied == nil) != (intended.denied == nil):
		return false
	case !t.mayIssueToken(lock): // rule: fencing
		return false
	case view.HoldOf(lock, t.request.owner) != nil: // its lease began before this write (rule: the holder stops first)
		return false
	case d.expired != nil: // the claim of that hold must have been deleted
		return intended.expired != nil && intended.expired.Owner == d.expired.Owner
	case d.denied == nil && t.prefersClaim(lock): // an earlier round has lost a race
		return false
	case d.denied == nil && int(s.Status.Waiting) > len(s.Status.Queue): // a release makes room for those waiters (rule: order)
		return intended.next != nil && t.decide(lock).denied == nil
	}
	return true
}

// handleRejection is the end of write if the API server has rejected it. known is the view's earlier Version.
func (t *target) handleRejection(err error, p proposal, known int64) (writeResult, error) {
	r := t.request
	switch {
	case apierrors.IsNotFound(err):
		t.outcomeUnknown = false
		t.view.ObserveMissing(known)
		return rejected, lockerr.NoLock(r.backend.Namespace, t.view.Name)
	case retry.DeniedByPolicy(err) && !t.restrictedByPolicy: // it can still acquire a free lock
		t.restrictedByPolicy = true
		return unsuccessful, nil
	case retry.DeniedByPolicy(err) && r.claim != nil: // the controller grants the lock
		return leftAlone, nil
	case apierrors.IsInvalid(err):
		err = remedy.ExplainInvalid(p.status, err)
	}
	return rejected, fmt.Errorf("writing DistLock %s: %w", lockerr.LockName(t.view.Name), err)
}
