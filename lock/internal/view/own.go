package view

import (
	"math"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// This file tracks which of a lock's holds belong to this client. That tells a batch whether more changes are likely to
// follow and whether to read first, a request whether it can stand by for one of the client's own releases, and package
// overload what part of the grants the client gets. A wrong answer costs only time.

// justObserved is the age up to which a read would return no newer version.
const justObserved = 2 * time.Millisecond

// ownHold is a stored hold of this client.
type ownHold struct {
	owner string
	since time.Time
}

// grants has moving counts of a lock's grants, and of those to this client. They age with further grants instead of time,
// so they stay valid while the lock stalls.
type grants struct{ all, own float64 }

func (g grants) after(n int) grants {
	const memory = 2 * v1alpha1.MaxQueue
	weight := math.Exp(-float64(n) / memory)
	return grants{all: g.all*weight + float64(n), own: g.own * weight}
}

// OwnFraction returns the client's fraction of the recent grants, including its next one. It is in (0, 1].
func (v *View) OwnFraction() float64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return min((v.grants.own+1)/(v.grants.all+1), 1)
}

// AddOwner records that a stored hold belongs to this client. The record ends with the hold.
func (v *View) AddOwner(owner string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.owners = append(v.owners, ownHold{owner, time.Now()})
	v.grants.own++
}

// forgetEndedOwnersLocked removes the owners that the newest version no longer has.
func (v *View) forgetEndedOwnersLocked() {
	v.owners = slices.DeleteFunc(v.owners, func(h ownHold) bool {
		_, holds := v.holds[h.owner]
		if !holds {
			v.released = time.Now()
			v.longHolds.recordHold(time.Since(h.since))
		}
		return !holds
	})
}

// isHeldByClient reports whether the newest version has a hold of this client, even one whose request
// has yet to see it.
func (v *View) isHeldByClient() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.lock == nil {
		return false
	}
	status := v.lock.Status
	newestRemains := slices.ContainsFunc(status.Holders, func(h v1alpha1.Hold) bool { return h.Owner == status.LastGranted })
	justGranted := newestRemains && status.LastClient == v.client
	return len(v.owners) > 0 || justGranted
}

func (v *View) hasSeveralHolds() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.owners) > 1
}

// hasOtherWriters reports whether other clients' Shared holders have probably changed the lock since it was
// observed. A read then costs less than a conflict.
func (v *View) hasOtherWriters() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.rivals) > 0 && len(v.holds) > max(len(v.owners), 1) && time.Since(v.responded) > justObserved
}

// ExpectsRelease reports whether the client will probably release the lock within a period, because it
// has done so within the last one and has, or is obtaining, another hold.
func (v *View) ExpectsRelease(period time.Duration) bool {
	holds := v.isHeldByClient() || v.batcher.hasStandby()
	v.mu.Lock()
	defer v.mu.Unlock()
	return holds && time.Since(v.released) < period
}
