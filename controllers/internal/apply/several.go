package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// group is a Job or claim that wants several locks, and these locks as they are stored.
type group struct {
	job    *batchv1.Job        // nil: it is a claim
	claim  *v1alpha1.LockClaim // nil: it is a Job
	owner  string
	locks  []*v1alpha1.DistLock
	states []protocol.State
}

func (p *group) ask(spec v1alpha1.DistLockSpec) v1alpha1.Waiter {
	if p.claim != nil {
		return protocol.ClaimWaiter(spec, p.claim)
	}
	w, _ := protocol.JobWaiter(spec, p.job) // the gate has checked its annotations
	return w
}

func (p *group) revokedToken() int64 {
	if p.claim != nil {
		return p.claim.Status.RevokedToken
	}
	return protocol.JobRevokedToken(p.job)
}

// takeAll gives a Job or claim all the locks that it wants, if they are free, and starts it. It
// writes one lock after the other. If this is interrupted, or somebody else gets one of the locks
// meanwhile, the next call goes on, or gives back what it has by then.
//
// Who has started may already have ended some of its holds. So the Job or claim is read before the
// locks: if it has not started then, what it holds is what it was given so far.
func (a *Applier) takeAll(ctx context.Context, g *gather.Facts, uid types.UID) error {
	p := &group{job: g.Jobs[uid], claim: g.Claims[uid]}
	if p.job == nil && p.claim == nil {
		return nil
	}
	if err := p.readLocks(ctx, a.Client); err != nil {
		return err
	}
	if _, why := protocol.TakeAll(p.states, p.ask, p.revokedToken(), a.Clock.Now()); why != nil && !p.holdsAny() {
		return nil // most tries end here, with the cache
	}
	if starts, err := a.readAsker(ctx, g, p); err != nil || !starts {
		return err
	}
	if err := p.readLocks(ctx, a.Live); err != nil {
		return err
	}
	next, why := protocol.TakeAll(p.states, p.ask, p.revokedToken(), a.Clock.Now())
	switch {
	case errors.Is(why, protocol.ErrRevoked):
		return nil // all its holds are being ended
	case why != nil:
		return a.giveBack(ctx, g, p, uid)
	}
	if err := a.writeLocks(ctx, p, next); err != nil {
		return err
	}
	return a.start(ctx, g, p, next)
}

// readAsker reads the Job or claim at the API server, and reports whether it can be started.
func (a *Applier) readAsker(ctx context.Context, g *gather.Facts, p *group) (starts bool, err error) {
	if p.job != nil {
		p.job, err = a.LiveJob(ctx, protocol.JobRef(p.job.Name, p.job.UID), g.Key.Namespace)
		return p.job != nil && objects.FactsOf(p.job).Waits() && objects.FactsOf(p.job).Stopped, err
	}
	p.claim, err = a.LiveClaim(ctx, protocol.ClaimRef(p.claim.Name, p.claim.UID), g.Key.Namespace)
	return p.claim != nil && protocol.ClaimWaits(p.claim), err
}

func (p *group) holdsAny() bool {
	return slices.ContainsFunc(p.states, func(s protocol.State) bool {
		_, holds := s.Hold(p.owner)
		return holds
	})
}

// readLocks reads the locks that the Job or claim wants.
func (p *group) readLocks(ctx context.Context, from client.Reader) error {
	p.owner, p.locks, p.states = p.ask(v1alpha1.DistLockSpec{}).Owner, nil, nil
	var names []types.NamespacedName
	if p.claim != nil {
		names = objects.LocksOfClaim(p.claim)
	} else {
		names = objects.LocksOf(p.job)
	}
	for _, name := range names {
		lock, state := &v1alpha1.DistLock{}, protocol.State{Missing: true}
		err := from.Get(ctx, name, lock)
		if err == nil {
			state, err = protocol.StateOf(lock)
		}
		if client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("reading DistLock %s: %w", name, err)
		}
		p.locks, p.states = append(p.locks, lock), append(p.states, state)
	}
	return nil
}

// writeLocks stores the next states of the locks that change. It fails with gather.ErrChanged if
// one has changed since it was read.
func (a *Applier) writeLocks(ctx context.Context, p *group, next []protocol.State) error {
	for i, lock := range p.locks {
		if !next[i].Differs(p.states[i]) {
			continue
		}
		lock.Status = next[i].Status
		err := a.Client.Status().Update(ctx, lock)
		if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
			return fmt.Errorf("%w: %w", gather.ErrChanged, err)
		}
		if err != nil {
			return fmt.Errorf("writing the status of DistLock %s/%s: %w", lock.Namespace, lock.Name, err)
		}
	}
	return nil
}

// start starts a Job that has all its locks, or tells a claim that it has them. The locks were
// read or written after the Job or claim was read, so the holds are proven.
func (a *Applier) start(ctx context.Context, g *gather.Facts, p *group, holds []protocol.State) error {
	h, _ := holds[0].Hold(p.owner)
	var slots []string
	for _, s := range holds {
		if names := protocol.SlotsOf(s.Status, p.owner); names != "" {
			slots = append(slots, names)
		}
	}
	if p.claim != nil {
		if objects.ClaimIsGranted(p.claim, h.FencingToken) {
			return nil
		}
		return a.grantClaim(ctx, p.claim, h, strings.Join(slots, ","))
	}
	if !objects.FactsOf(p.job).CanResume(h) {
		return nil
	}
	err := a.resume(ctx, p.job, h, strings.Join(slots, ","))
	if err == nil && a.Told.IsNew(p.job.UID, events.Granted) {
		a.Events.Eventf(p.job, g.Lock, corev1.EventTypeNormal, events.Granted, "Grant",
			"Holds DistLocks %s with fencing token %d", objects.LockAnnotation(p.job), h.FencingToken)
	}
	return err
}

// giveBack ends the holds of a Job or claim that did not get all its locks, unless it reserves
// them. First it changes the Job or claim: another replica that has seen all the holds may be
// about to start it, and that is refused then.
func (a *Applier) giveBack(ctx context.Context, g *gather.Facts, p *group, uid types.UID) error {
	var last v1alpha1.Hold
	next := make([]protocol.State, len(p.states))
	for i, s := range p.states {
		if h, holds := s.Hold(p.owner); holds && h.FencingToken > last.FencingToken {
			last = h
		}
		next[i] = s.GiveBack(p.owner, a.Clock.Now())
	}
	if last.Owner == "" {
		return nil
	}
	if keeps, err := a.Reserves(ctx, g, uid); err != nil || keeps {
		return err
	}
	var err error
	if p.job != nil {
		err = a.withdrawFromJob(ctx, p.job, last.FencingToken)
	} else {
		err = a.withdrawFromClaim(ctx, p.claim, last.FencingToken)
	}
	if err != nil {
		return err
	}
	return a.writeLocks(ctx, p, next)
}
