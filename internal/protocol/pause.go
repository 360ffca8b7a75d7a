package protocol

import (
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/request"
)

// An administrator pauses a lock with kubectl distlock pause, so that the current holders finish and no new one starts.
// A pause is an Exclusive claim that precedes every waiter. Clients and controllers that don't know about pauses see an
// ordinary claim, and respect it.

// pausePriority exceeds any wait.
const pausePriority = 10 * 365 * 24 * time.Hour

// PausePrefix begins the name of a pause's claim. It identifies the hold after the claim was deleted.
const PausePrefix = "distlock-pause-"

// IsPauseHold reports whether a hold belongs to a pause.
func IsPauseHold(h v1alpha1.Hold) bool {
	return DecodeRef(h.Ref) == Referent{Kind: KindClaim} && strings.HasPrefix(h.Ref.Name, PausePrefix)
}

// hasQueuedPause reports whether a pause is waiting for the lock's holders.
func (s State) hasQueuedPause() bool { return slices.ContainsFunc(s.Status.Queue, IsPauseWaiter) }

// IsPauseWaiter is IsPauseHold for a stored waiter.
func IsPauseWaiter(w v1alpha1.Waiter) bool { return IsPauseHold(v1alpha1.Hold{Ref: w.Ref}) }

// DisplayedPosition is PositionIn for people, to whom a pending pause is no waiter.
func DisplayedPosition(s v1alpha1.DistLockStatus, owner string) (place, waiting int) {
	_, all := PositionIn(s, owner)
	stored := len(s.Queue)
	s.Queue = slices.DeleteFunc(slices.Clone(s.Queue), IsPauseWaiter)
	place, _ = PositionIn(s, owner)
	return place, all - (stored - len(s.Queue))
}

// PauseClaim returns an unnamed claim that pauses a lock, for d or, if d is zero, until it is deleted.
func PauseClaim(lock types.NamespacedName, reason string, d time.Duration) *v1alpha1.LockClaim {
	c := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: lock.Namespace, Annotations: map[string]string{v1alpha1.PauseAnnotation: reason}},
		Spec:       v1alpha1.LockClaimSpec{LockName: lock.Name, Mode: new(v1alpha1.Exclusive), AheadSeconds: new(int32(request.MaxAhead / time.Second))},
	}
	if d > 0 {
		c.Spec.RenewSeconds = new(int32(d / time.Second)) //nolint:gosec // the caller limits it to 30 days
	}
	return c
}

// Pauses reports whether a claim is a pause that holds the lock or is waiting for it.
func Pauses(c *v1alpha1.LockClaim, l *v1alpha1.DistLock) bool {
	_, holds := State{Status: l.Status}.Hold(ClaimOwner(c.UID))
	return lockclaim.IsPause(c) && (holds || lockclaim.IsWaiting(c))
}
