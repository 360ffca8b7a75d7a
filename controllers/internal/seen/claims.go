package seen

import (
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// renewalSeen is the value with which a claim was last renewed, and when that was first seen.
type renewalSeen struct {
	value string
	first time.Time
}

// UnrenewedFor notes a version of a claim that has to be renewed, and returns for how long it was
// seen without a renewal.
func (o *Observations) UnrenewedFor(c *v1alpha1.LockClaim) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.unrenewedFor(o.renewals, c)
}

// ObserveHubClaims notes a lock's claims at its hub, and returns how long each was seen without a
// renewal, by its UID at the hub. Claims that are no longer listed are forgotten.
func (o *Observations) ObserveHubClaims(lock types.UID, claims map[types.UID]*v1alpha1.LockClaim) map[types.UID]time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	seen, known := o.locks[lock]
	if !known {
		return nil
	}
	if seen.hubRenewals == nil {
		seen.hubRenewals = map[types.UID]renewalSeen{}
		o.locks[lock] = seen
	}
	ages := make(map[types.UID]time.Duration, len(claims))
	for _, c := range claims {
		ages[c.UID] = o.unrenewedFor(seen.hubRenewals, c)
	}
	maps.DeleteFunc(seen.hubRenewals, func(uid types.UID, _ renewalSeen) bool {
		_, listed := ages[uid]
		return !listed
	})
	return ages
}

func (o *Observations) unrenewedFor(renewals map[types.UID]renewalSeen, c *v1alpha1.LockClaim) time.Duration {
	value := objects.RenewalOf(c)
	seen, known := renewals[c.UID]
	if !known || seen.value != value {
		seen = renewalSeen{value, o.clock.Now()}
		renewals[c.UID] = seen
	}
	return o.clock.Since(seen.first)
}

// AllowRetry reports whether a Job or claim may get another hub claim. It allows one per interval.
func (o *Observations) AllowRetry(object types.UID, interval time.Duration) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.retried, func(_ types.UID, at time.Time) bool { return o.clock.Since(at) >= interval })
	_, recently := o.retried[object]
	if !recently {
		o.retried[object] = o.clock.Now()
	}
	return !recently
}
