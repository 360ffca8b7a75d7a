package acquire

import (
	"errors"
	"fmt"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// This file computes what a request would write to one version of a lock. A request runs it on the versions that it reads,
// before it writes or waits. It calls no API server, so it can run on a cached version, and again inside a batch of the
// client's writes (see write.go). The decision uses the same functions of package protocol as the controller's. It includes
// an expiry, the end of a cooldown or a handover that is due, even if the request itself must still wait, so that a lock
// makes progress while the controller is down.

// decision is what a request would write in place of one version of a lock.
type decision struct {
	next    *protocol.State // nil if there is nothing to write
	expired *v1alpha1.Hold  // the hold that next expires, if any
	denied  error           // nil if next grants the request
}

// isPlainGrant reports whether the lock has room for the request, without an expiry.
func (d decision) isPlainGrant() bool { return d.denied == nil && d.expired == nil }

func (t *target) decide(lock *v1alpha1.DistLock) decision {
	before, err := protocol.StateOf(lock)
	if err != nil {
		return decision{denied: err}
	}
	return t.decideOn(lock, before)
}

// decideOn is decide for a state that other changes have derived from the version.
func (t *target) decideOn(lock *v1alpha1.DistLock, before protocol.State) decision {
	if err := t.checkOptions(before); err != nil {
		return decision{denied: err}
	}
	if lock.UID == t.unusedKey.uid {
		before = before.InheritToken(t.unusedKey.inherited)
	}
	var expired *v1alpha1.Hold
	state, now, w := before, t.now().Wall, t.request.waiter(lock.Spec)
	if !t.restrictedByPolicy {
		state, expired = t.view.ExpireOrOpen(before)
	}
	next, denied := state.Acquire(w, now)
	switch {
	case denied == nil:
		if a := t.request.options.Attribution; a != (v1alpha1.Attribution{}) {
			next = next.Attribute(map[string]v1alpha1.Attribution{w.Owner: a})
		}
		return decision{next: &next, expired: expired}
	case errors.Is(denied, protocol.ErrTooManyPermits):
		denied = lockerr.Invalid("%s: %d: DistLock %s has only %d: request fewer, or %s",
			lockerr.Permits, w.Permits, protocol.PrintableName(lock.Name), *lock.Spec.Permits(), remedy.RaiseCapacity(lock.Spec))
	case errors.Is(denied, protocol.ErrParent):
		denied = lockerr.Parent(lock.Name)
	case errors.Is(denied, protocol.ErrAtHub):
		denied = lockerr.Invalid("DistLock %s is managed by hub %s: connect to that cluster to acquire it", protocol.PrintableName(lock.Name), lock.Spec.Hub.Name)
	case errors.Is(denied, protocol.ErrDeleted):
		denied = fmt.Errorf("%w: DistLock %s is being deleted", lockerr.ErrNoLock, protocol.PrintableName(lock.Name))
	case protocol.IsContention(denied):
		state = state.HandOver(now)
		if state.Differs(before) {
			return decision{&state, expired, denied}
		}
	}
	return decision{denied: denied}
}

// checkOptions returns why the lock cannot serve the request's options, or nil.
func (t *target) checkOptions(s protocol.State) error {
	switch o := t.request.options; {
	case protocol.PermitsWithoutCapacity(s.Spec, o.Mode, o.Permits):
		return lockerr.Invalid("%s: %d: DistLock %s has no spec.capacity: remove %[1]s for an exclusive hold, add %[4]s for an unlimited shared hold, "+
			"or set a capacity if the lock's other users may run concurrently too",
			lockerr.Permits, *o.Permits, protocol.PrintableName(t.view.Name), lockerr.Shared)
	case o.Once != "" && !protocol.RecordsWork(s.Spec):
		return lockerr.Invalid("%s: %s: DistLock %s has no spec.remember: set it to the number of run-once records to keep", lockerr.Once, o.Once, protocol.PrintableName(t.view.Name))
	case s.HasDone(o.Once):
		return t.alreadyDone()
	}
	return nil
}

func (t *target) alreadyDone() error {
	return fmt.Errorf("%w: DistLock %s has a record of %s", lockerr.ErrAlreadyDone, protocol.PrintableName(t.view.Name), t.request.options.Once)
}
