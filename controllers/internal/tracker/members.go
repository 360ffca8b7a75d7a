package tracker

// A hub is the cluster that hosts a lock for member clusters, and a member is lost once its Lease there has expired.
// This file caches that result. Otherwise each reconcile at the hub would read the Lease for each of the member's
// claims.

import (
	"maps"
	"time"
)

type memberStatus struct {
	lost       bool
	validUntil time.Time
}

// MemberStatus returns whether a member cluster was lost when it was last checked, and how much longer
// that result is valid.
func (t *Tracker) MemberStatus(namespace string) (lost bool, validFor time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.members[namespace]
	return m.lost, m.validUntil.Sub(t.clock.Now())
}

// SetMemberStatus records the result of checking a member cluster, and drops expired results.
func (t *Tracker) SetMemberStatus(namespace string, lost bool, validFor time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.clock.Now()
	maps.DeleteFunc(t.members, func(_ string, m memberStatus) bool { return m.validUntil.Before(now) })
	t.members[namespace] = memberStatus{lost, now.Add(validFor)}
}
