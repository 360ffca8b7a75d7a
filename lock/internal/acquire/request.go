// Package acquire obtains grants: directly if a lock is free, and otherwise through a LockClaim.
//
// A request has one target per lock, and single.obtain and multi.obtain list its steps. It can wait in the client
// (waitOutside, standBy and awaitCreationPass), for a batch (View.Commit), and with a claim (await). Each step returns an
// outcome. request.withdraw is the only cleanup.
package acquire

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock/internal/backend"
	"github.com/distlock-dev/distlock/lock/internal/lease"
	"github.com/distlock-dev/distlock/lock/internal/overload"
	"github.com/distlock-dev/distlock/lock/internal/transport"
	"github.com/distlock-dev/distlock/lock/internal/watches"
)

// This file has what single-lock and multi-lock requests share: the frame around their steps, and their claim. Every request
// for a new hold goes through request.run, which ends in one of two ways. Either each lock has a lease that is being renewed,
// or the request is withdrawn. Otherwise a failed request could leave a claim or a hold that blocks others.
//
// The "owner" is the name by which a request recognizes its hold in a lock. It is a random name at first, and changes to one
// that is derived from the claim's UID once a claim exists, because the controller grants the lock under that name.

// request is one acquisition under one owner name. It is not safe for concurrent use.
type request struct {
	backend     *backend.Backend
	options     Options
	progress    *Progress
	name        string // of the locks, separated by commas
	owner       string
	targets     []*target
	sub         *watches.Subscription
	ticket      *overload.Ticket // set once the request has to wait
	skippedRead time.Time        // when a cached version replaced the request's first read, or zero

	claimName    string              // set once the claim might exist
	claim        *v1alpha1.LockClaim // set once it is known to exist
	claimDeleted time.Time           // set once it is known to be gone

	claimMayHaveExpired <-chan struct{} // set while the request waits with its claim
}

func newRequest(b *backend.Backend, o Options, p *Progress, names ...string) *request {
	r := &request{backend: b, options: o, progress: p, name: strings.Join(names, ","), owner: b.Identity.NewOwner()}
	for _, name := range names {
		r.targets = append(r.targets, &target{request: r, view: b.View(name)})
	}
	return r
}

// run calls obtain, which returns a final outcome, and starts a lease on each target. On failure or panic, it withdraws the request.
func (r *request) run(ctx context.Context, obtain func(context.Context) outcome) (leases []*lease.Lease, err error) {
	succeeded := false
	defer func() {
		r.sub.Close()
		switch {
		case r.ticket == nil:
		case !succeeded && errors.Is(ctx.Err(), context.Canceled):
			r.ticket.Cancel()
		default:
			r.ticket.Leave()
		}
		if !succeeded {
			r.withdraw(ctx, leases)
		}
	}()
	err = obtain(ctx).err
	for i := 0; err == nil && i < len(r.targets); i++ {
		var l *lease.Lease
		if l, err = r.targets[i].startLease(ctx); err == nil {
			leases = append(leases, l)
		}
	}
	if errors.Is(err, lockerr.ErrLost) {
		r.backend.Watches.RecordDisruption()
	}
	if err != nil {
		return leases, r.progress.Explain(ctx, r.backend, r.name, err)
	}
	succeeded = true
	if last := len(leases) - 1; r.sub != nil && r.targets[last].granted.Mode == v1alpha1.Exclusive { // Shared would see every renewal
		leases[last].Follow(r.sub)
		r.sub = nil
	}
	return leases, nil
}

// finalError returns the caller's error for a failed run, or nil to start a new request because the
// grant was lost before the caller could use it.
func (r *request) finalError(ctx context.Context, err error) error {
	switch {
	case !lockerr.IsLoss(err):
		return err
	case ctx.Err() != nil: // possibly only since the withdrawal
		return r.progress.Explain(ctx, r.backend, r.name, ctx.Err())
	case r.options.NoWait:
		return lockerr.Unavailable(err)
	}
	return nil
}

// waiter returns the request as an entry in a lock's queue.
func (r *request) waiter(spec v1alpha1.DistLockSpec) v1alpha1.Waiter {
	if r.claim != nil {
		return protocol.ClaimWaiter(spec, r.claim)
	}
	w := r.options.waiterOn(spec, r.owner)
	w.Ref = r.backend.Identity.PodIn(r.backend.Namespace)
	w.Client = r.backend.ID
	return w
}

// enqueue creates the claim. The client chooses its name, so that it can be found after a lost
// response (rule: lost replies).
func (r *request) enqueue(ctx context.Context, spec v1alpha1.DistLockSpec) error {
	b, o := r.backend, r.options
	for _, t := range r.targets {
		t.leaseStart = b.Now()
	}
	claim := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: b.Namespace, Name: b.Identity.NewClaimName(r.name), OwnerReferences: b.PodOwner.References()},
		Spec: v1alpha1.LockClaimSpec{
			LockName: r.name, Mode: o.Mode, Permits: o.Permits, AheadSeconds: o.Ahead,
			LeaseDurationSeconds: r.waiter(spec).LeaseDurationSeconds, Client: b.ID,
		},
	}
	if b.Claims.MayPatch() {
		metav1.SetMetaDataAnnotation(&claim.ObjectMeta, v1alpha1.UnconfirmedAnnotation, "true")
	}
	backdate(claim, time.Since(o.arrived))
	lockclaim.Annotate(claim, r.options.Attribution)
	r.options.outerHolds(ctx, b).Annotate(claim)
	if deadline, limited := ctx.Deadline(); limited {
		protocol.AnnotateWait(claim, time.Until(deadline))
	}
	for loop := retry.NewLoop(); ; loop.Sleep(ctx) {
		created, err := b.Requests.CreateClaim(ctx, claim)
		// Even without a response, the claim can be stored, so a withdrawal must look for it.
		if !transport.NotSent(err) && !retry.Rejected(err) {
			r.claimName = claim.Name
		}
		if apierrors.IsAlreadyExists(err) { // an earlier pass has stored it
			created, err = b.Requests.GetClaim(ctx, claim.Name)
			if apierrors.IsNotFound(err) { // it has just expired
				continue
			}
		}
		r.progress.recordRequest(ctx, err)
		// A request that fails admits the next one to the queue, so a brief denial would end all that wait in the client.
		mayRecover := !loop.Permanent(err, b.Now().Mono) && errors.Is(err, lockerr.ErrUnavailable)
		switch {
		case err == nil:
			r.adopt(created)
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case apierrors.IsInvalid(err):
			return fmt.Errorf("%w, or the installed CRDs are outdated: %w", lockerr.ErrInvalid, err)
		case retry.Rejected(err) && !mayRecover:
			return fmt.Errorf("creating LockClaim %s: %w", claim.Name, err)
		case r.failsInOutage():
			if _, err := r.targets[0].read(ctx, b.Now()); errors.Is(err, lockerr.ErrUnavailable) {
				return err
			}
		}
	}
}

// failsInOutage reports whether a request without Wait has relied on a cached version so far. It must fail if it cannot
// read the lock, as it would have at its first read.
func (r *request) failsInOutage() bool {
	if r.options.Wait > 0 || r.skippedRead.IsZero() {
		return false
	}
	return r.targets[0].view.Confirmed(time.Since(r.skippedRead)) == nil
}

// adopt records the stored claim, and makes the request use the claim's owner name.
func (r *request) adopt(claim *v1alpha1.LockClaim) {
	r.claim = claim
	r.owner = protocol.ClaimOwner(claim.UID)
}

// refreshClaim rereads the claim. It returns ErrLost if the claim is gone, and ErrTooManyKeys if the
// controller has rejected it. A failed read is not an error, because the caller polls.
func (r *request) refreshClaim(ctx context.Context) error {
	claim, err := r.backend.Requests.GetClaim(ctx, r.claimName)
	r.progress.recordRequest(ctx, err)
	replacedOrDeleted := err == nil && (claim.UID != r.claim.UID || claim.DeletionTimestamp != nil)
	if apierrors.IsNotFound(err) || replacedOrDeleted {
		r.backend.PodOwner.ClaimDisappeared(ctx)
		return claimDeletedError{name: r.claimName, arrived: r.options.arrived}
	}
	if err == nil {
		r.claim = claim
	}
	if c := lockclaim.Condition(r.claim); c != nil && c.Reason == v1alpha1.ReasonTooManyKeys {
		return fmt.Errorf("DistLock %s: %w: %s", protocol.PrintableName(r.name), lockerr.ErrTooManyKeys, c.Message)
	}
	return nil
}
