package seen

import (
	"maps"
	"time"
)

type memberSeen struct {
	lost       bool
	validUntil time.Time
}

// Member returns whether a member cluster was lost when it was last checked, and how much longer
// that result is valid.
func (o *Observations) Member(namespace string) (lost bool, validFor time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	m := o.members[namespace]
	return m.lost, m.validUntil.Sub(o.clock.Now())
}

// NoteMember records the result of checking a member cluster, and drops expired results.
func (o *Observations) NoteMember(namespace string, lost bool, validFor time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.clock.Now()
	maps.DeleteFunc(o.members, func(_ string, m memberSeen) bool { return m.validUntil.Before(now) })
	o.members[namespace] = memberSeen{lost, now.Add(validFor)}
}
