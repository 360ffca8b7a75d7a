package tell

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// PermitsUnused explains that requested permits have no effect on a lock without a capacity.
// It returns "" if that does not apply.
func PermitsUnused(h v1alpha1.Hold, field string, permits *int32) string {
	if h.Mode != v1alpha1.Exclusive || permits == nil || *permits == 1 {
		return ""
	}
	return fmt.Sprintf(", exclusively: %s: %d has no effect without spec.capacity; set a capacity, or omit the permits", field, *permits)
}

// WhyNotGranted explains why a request was not granted the lock.
func WhyNotGranted(g gather.Facts, r protocol.Request) string {
	switch {
	case g.IsElsewhere(r) && (g.State.Missing || r.Barred):
		return MissingToOthers
	case g.Pause != nil && !r.Barred && !g.State.Missing && !g.State.NeverFits(r.Waiter):
		return WhyWaiting(g, protocol.ErrHeld)
	case g.IsElsewhere(r) && !g.State.NeverFits(r.Waiter):
		return protocol.ErrHeld.Error()
	case g.State.Missing:
		return protocol.ErrMissing.Error()
	case r.Barred:
		return "the request is invalid"
	case g.State.NeverFits(r.Waiter):
		return protocol.ErrTooManyPermits.Error()
	case g.Lock.Spec.Hub != nil && r.MultiLock:
		return "it is granted by hub " + g.Lock.Spec.Hub.Name + " and can't be part of a multi-lock request"
	case g.Lock.Spec.Hub != nil && r.AtHub.Why != "":
		return r.AtHub.Why
	case len(g.Lock.Status.Holders) > 0:
		return WhyWaiting(g, protocol.ErrHeld)
	case g.Lock.Status.ClosedSeconds > 0:
		return protocol.ErrClosed.Error()
	}
	return protocol.ErrQueued.Error()
}

// WhyWaiting explains why a request is waiting. why is from protocol.Effects.
func WhyWaiting(g gather.Facts, why error) string {
	switch {
	case g.Pause != nil:
		return "the lock is " + diagnosis.PauseText(g.Pause)
	case !errors.Is(why, protocol.ErrHeld) || len(g.Lock.Status.Holders) == 0:
		return fmt.Sprint(why)
	}
	return heldBy(g)
}

// heldBy names the holder and its blocker. Released plugins parse "OWNER with fencing token N " and
// the text after the semicolon.
func heldBy(g gather.Facts) string {
	holders := g.Lock.Status.Holders
	h := holders[0]
	if g.Blocker.Hold.Owner != "" {
		h = g.Blocker.Hold
	}
	s := fmt.Sprintf("held by %s with fencing token %d since %s", holderName(g, h), h.FencingToken, diagnosis.TimeText(h.AcquireTime.Time))
	if more := len(holders) - 1; more > 0 {
		s += fmt.Sprintf(" and %d more", more)
	}
	if g.Blocker.Detail != "" {
		s += "; " + g.Blocker.Detail
	}
	return s
}

// holderName returns the owner of a hold. The owner of a claim's hold is only a uid, so the
// name of the claim is added.
func holderName(g gather.Facts, h v1alpha1.Hold) string {
	if queue.KindOf(h.Ref) == queue.Claim {
		return h.Owner + " (" + cmp.Or(diagnosis.MemberName(g.Claims[h.Ref.UID]), diagnosis.ClaimText(h.Ref)) + ")"
	}
	return h.Owner
}

// waitsForMissing says that a lock does not exist. If it does not allow another namespace, those
// there are told the same.
func waitsForMissing(g gather.Facts, w protocol.Request) string {
	if g.IsElsewhere(w) {
		return fmt.Sprintf("Waiting for DistLock %s: %s", g.Key, MissingToOthers)
	}
	return fmt.Sprintf("Waiting for DistLock %s, which does not exist in this namespace. %s", g.Key.Name, g.Remedy)
}

// MissingToOthers is for those in other namespaces than a lock. It must not tell whether the lock
// exists.
const MissingToOthers = "it does not exist, or does not allow this namespace"
