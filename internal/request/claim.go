package request

import (
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// FromClaim returns the request of a LockClaim, whose spec the CRD has validated.
func FromClaim(c *v1alpha1.LockClaim) Request {
	spec := &c.Spec
	r := Request{
		Lock: spec.LockName, Mode: spec.Mode, Permits: spec.Permits, Work: spec.Once,
		Skip: spec.IfHeld == v1alpha1.SkipIfHeld, Timeout: time.Duration(valueOf(spec.WaitTimeoutSeconds)) * time.Second,
		Since: c.CreationTimestamp.Time, Ahead: time.Duration(valueOf(spec.AheadSeconds)) * time.Second,
		RevokedToken: c.Status.RevokedToken, FromMember: c.Annotations[v1alpha1.ForAnnotation] != "",
	}
	r.ClientTimeout = time.Duration(valueOf(count(c.Annotations[v1alpha1.WaitAnnotation]))) * time.Second
	if r.FromMember {
		r.SlotCount = count(c.Annotations[v1alpha1.SlotCountAnnotation])
	}
	// Other namespaces can't pause a lock.
	r.Pause = c.Annotations[v1alpha1.PauseAnnotation] != "" && !strings.ContainsAny(r.Lock, ",/") &&
		spec.LeaseDurationSeconds == nil && r.Mode != nil && *r.Mode == v1alpha1.Exclusive
	return r
}
