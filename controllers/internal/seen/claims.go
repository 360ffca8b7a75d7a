package seen

import (
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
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
	value := c.Annotations[v1alpha1.RenewedAnnotation]
	seen, known := o.renewals[c.UID]
	if !known || seen.value != value {
		seen = renewalSeen{value, o.clock.Now()}
		o.renewals[c.UID] = seen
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
