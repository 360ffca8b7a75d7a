package tracker

// This file times what happens to single claims. A renewable claim expires unless its creator keeps changing an
// annotation, so the watch records here when it saw each new value, and each reconcile asks for its age. Otherwise the
// claim of a crashed script would never expire (rule: no orphans). A member cluster times its own claims at a hub in
// the same way, to know when to renew them.

import (
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// renewal records a claim's latest renewal value, and when it was first observed.
type renewal struct {
	value string
	first time.Time
}

// ObserveRenewal records a version of a renewable claim.
func (t *Tracker) ObserveRenewal(c *v1alpha1.LockClaim) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.observeRenewal(t.renewals, c)
}

// RenewalAge returns the time since a claim's renewal was observed, or zero if it has not been observed yet.
func (t *Tracker) RenewalAge(c *v1alpha1.LockClaim) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if seen := t.renewals[c.UID]; seen.value == objects.RenewalOf(c) {
		return t.since(seen.first)
	}
	return 0
}

// MarkEnded records that a leased claim's hold has ended, or that a holder's Job or claim is gone. Only the first call counts.
func (t *Tracker) MarkEnded(object types.UID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.requestEnds[object].IsZero() {
		t.requestEnds[object] = t.clock.Now()
	}
}

// SinceEnded returns the time since MarkEnded, or zero if it was not called.
func (t *Tracker) SinceEnded(object types.UID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.since(t.requestEnds[object])
}

// ObserveHubClaims records a lock's hub claims, and returns the time since each one's last observed renewal, by its
// UID at the hub. Unlisted claims are forgotten.
func (t *Tracker) ObserveHubClaims(lock types.UID, claims map[types.UID]*v1alpha1.LockClaim) map[types.UID]time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	seen, known := t.locks[lock]
	if !known {
		return nil
	}
	if seen.hubRenewals == nil {
		seen.hubRenewals = map[types.UID]renewal{}
		t.locks[lock] = seen
	}
	ages := make(map[types.UID]time.Duration, len(claims))
	for _, c := range claims {
		ages[c.UID] = t.observeRenewal(seen.hubRenewals, c)
	}
	maps.DeleteFunc(seen.hubRenewals, func(uid types.UID, _ renewal) bool {
		_, listed := ages[uid]
		return !listed
	})
	return ages
}

func (t *Tracker) observeRenewal(renewals map[types.UID]renewal, c *v1alpha1.LockClaim) time.Duration {
	value := objects.RenewalOf(c)
	seen, known := renewals[c.UID]
	if !known || seen.value != value {
		seen = renewal{value, t.clock.Now()}
		renewals[c.UID] = seen
	}
	return t.clock.Since(seen.first)
}

// TakeRetry reports whether another hub claim may be created for a Job or claim. It allows one per interval.
func (t *Tracker) TakeRetry(object types.UID, interval time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.hubClaimRetries, func(_ types.UID, at time.Time) bool { return t.clock.Since(at) >= interval })
	_, recently := t.hubClaimRetries[object]
	if !recently {
		t.hubClaimRetries[object] = t.clock.Now()
	}
	return !recently
}
