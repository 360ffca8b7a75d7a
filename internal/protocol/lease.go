package protocol

// A lease ends the hold of a client that has died. The holder keeps changing the hold's renewTime with Renew, and the
// controller or a waiter may expire a hold that it has seen unchanged for longer than the lease. Both sides use Margin
// from this file, so that the holder has stopped by then (rule: the holder stops first). Claims that must be renewed
// expire in the same way.

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// Margin is how early a holder stops before its lease ends, and how much longer observers wait (rule: the holder stops
// first). It is a tenth of the lease, and at least 250 ms. It covers clock drift, and the delay between reading a
// clock and acting.
func Margin(lease time.Duration) time.Duration {
	return max(lease/10, 250*time.Millisecond)
}

// Lease returns the lease of a hold, or zero for a bound hold.
func Lease(h v1alpha1.Hold) time.Duration {
	if h.LeaseDurationSeconds == nil {
		return 0
	}
	return time.Duration(*h.LeaseDurationSeconds) * time.Second
}

// HoldIsStale reports whether an observer may expire a hold, given how long it has seen the same renewTime on its
// monotonic clock. A bound hold is never stale.
func HoldIsStale(h v1alpha1.Hold, unchanged time.Duration) bool {
	lease := Lease(h)
	return lease > 0 && unchanged >= lease+Margin(lease)
}

// Renew extends a leased hold. It always advances renewTime, even if the holder's clock has stopped or gone back, so
// that observers notice. It can return ErrNotHeld, ErrRevoked or ErrNotLeased.
func (s State) Renew(owner string, token int64, now time.Time) (State, error) {
	i, err := s.findHold(owner, token)
	if err != nil {
		return s, err
	}
	switch h := s.Status.Holders[i]; {
	case h.RevokeTime != nil:
		return s, ErrRevoked
	case h.LeaseDurationSeconds == nil:
		return s, ErrNotLeased
	}
	next := s.clone()
	h := &next.Status.Holders[i]
	h.RenewTime = laterThan(h.RenewTime, now)
	h.ExpiryTime = expiryOf(*h)
	return next, nil
}

// laterThan returns now. If that isn't later than the stored time, it returns the stored
// time plus a microsecond.
func laterThan(stored metav1.MicroTime, now time.Time) metav1.MicroTime {
	now = now.Truncate(time.Microsecond)
	if first := stored.Add(time.Microsecond); now.Before(first) {
		now = first
	}
	return metav1.NewMicroTime(now)
}

func expiryOf(h v1alpha1.Hold) *metav1.MicroTime {
	if h.LeaseDurationSeconds == nil {
		return nil
	}
	t := metav1.NewMicroTime(h.RenewTime.Add(Lease(h)))
	return &t
}

// UntilClaimExpires returns how much longer a renewable claim stays valid, given the time since its last observed
// renewal.
func UntilClaimExpires(c *v1alpha1.LockClaim, unrenewed time.Duration) time.Duration {
	period := lockclaim.RenewalPeriod(c)
	return period + Margin(period) - unrenewed
}

// UntilWaiterExpires returns how much longer a waiting claim with a lease stays valid, given the time since its client
// last created or renewed a claim. expires is false if the claim holds this lock with a lease, which its status need not
// show. A partial hold protects no claim, because no work is running under it, and nothing else would end it.
func (s State) UntilWaiterExpires(c *v1alpha1.LockClaim, silence time.Duration) (left time.Duration, expires bool) {
	h, holds := s.Hold(ClaimOwner(c.UID))
	isPartial := IsMultiLock(c.Spec.LockName) && Lease(h) == 0
	if holds && !isPartial {
		return 0, false
	}
	return lockclaim.UnconfirmedPeriod + Margin(lockclaim.UnconfirmedPeriod) - silence, true
}

// ClaimRenewalIsDue reports whether the creator of a claim with spec.renewSeconds should renew it.
func ClaimRenewalIsDue(c *v1alpha1.LockClaim, unrenewed time.Duration) bool {
	return unrenewed >= lockclaim.RenewalPeriod(c)/4
}
