package protocol

import (
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

const (
	// MaxGap is the longest gap, unless a renewal is due and maxGapWrites writes take longer. That bounds how much a
	// dead holder slows a busy lock until its lease expires.
	MaxGap       = 250 * time.Millisecond
	maxGapWrites = 4
	// maxExtendedGap bounds a gap that late renewals keep extending.
	maxExtendedGap = 3 * time.Second
)

// RenewalInterval returns the time between the renewals of a lease.
func RenewalInterval(lease time.Duration) time.Duration { return lease / 3 }

// isSharedLease reports whether a hold's client writes to the lock while other holders come and go.
func isSharedLease(h v1alpha1.Hold) bool { return h.Mode == v1alpha1.Shared && Lease(h) > 0 }

// RenewalOverdue returns for how long a Shared holder has probably been trying to renew, or zero. unchanged is the time
// since its last renewal was observed.
func RenewalOverdue(h v1alpha1.Hold, unchanged time.Duration) time.Duration {
	lease := Lease(h)
	if h.Mode != v1alpha1.Shared || unchanged >= lease {
		return 0
	}
	return max(unchanged-RenewalInterval(lease), 0)
}

// RenewalsAhead returns the Shared holds that have been due to renew for longer than an owner's, earliest first. All
// holders get the same order, but it compares their clocks, so it can only decide who tries first.
func RenewalsAhead(holds []v1alpha1.Hold, owner string, now time.Time) []v1alpha1.Hold {
	due := slices.DeleteFunc(slices.Clone(holds), func(h v1alpha1.Hold) bool {
		isDue := isSharedLease(h) && h.RevokeTime == nil && !renewalTime(h).After(now)
		return !isDue && h.Owner != owner
	})
	slices.SortStableFunc(due, func(a, b v1alpha1.Hold) int { return renewalTime(a).Compare(renewalTime(b)) })
	position := slices.IndexFunc(due, func(h v1alpha1.Hold) bool { return h.Owner == owner })
	return due[:max(position, 0)]
}

// renewalTime returns when a hold is due to be renewed, on the clock of its last writer.
func renewalTime(h v1alpha1.Hold) time.Time { return h.RenewTime.Add(RenewalInterval(Lease(h))) }

// LongestGap returns how long a writer waits for a renewal after its own write of the given duration.
func LongestGap(took time.Duration) time.Duration { return max(MaxGap, maxGapWrites*took) }

// Gap is the pause after one of the controller's writes to a lock with Shared leases. The controller would write a busy
// semaphore continuously, and a writer that must read first would always lose against that. The zero value has ended.
type Gap struct {
	// Began is when the write was answered, and Took is its duration.
	Began time.Time
	Took  time.Duration
	// Holds are those that the write has stored, or else those that it was based on.
	Holds []v1alpha1.Hold
	// Conflicted means that another write came first.
	Conflicted bool
}

// Left returns the rest of the gap, or zero. unchanged returns the time since an owner's last renewal was observed, and
// zero once its hold has ended.
//
// A short gap after each successful write lets try-locks and older clients through. While renewals are due, the gap
// lasts until one is stored, so that they alternate with the controller's writes. If a stored renewal was late, that is
// too slow. The gap then continues for the next late one, which also lets a saturated API server catch up. Being late is
// not enough for that, because a crashed holder is late too.
func (g Gap) Left(now time.Time, unchanged func(owner string) time.Duration) time.Duration {
	if !slices.ContainsFunc(g.Holds, isSharedLease) {
		return 0
	}
	elapsed := now.Sub(g.Began)
	r := g.renewals(now, unchanged)
	renewedInGap := r.sinceStored > 0 && r.sinceStored < elapsed-g.shortest()
	var left time.Duration
	switch {
	case r.isLate && r.sinceLateStored > 0:
		quiet := min(elapsed, r.sinceLateStored)
		left = min(LongestGap(g.Took)-quiet, maxExtendedGap-elapsed)
	case g.Conflicted:
	case r.isDue && !renewedInGap:
		left = LongestGap(g.Took) - elapsed
	default:
		left = g.shortest() - elapsed
	}
	return max(left, 0)
}

func (g Gap) shortest() time.Duration { return min(g.Took, MaxGap) }

// renewals summarizes the Shared leases of a gap that still exist.
type renewals struct {
	// isDue means that a holder is probably trying to renew, and isLate that it has been for half an interval.
	isDue, isLate bool
	// sinceStored is the age of the newest renewal or grant. sinceLateStored is that of the newest late renewal since
	// the gap's write began. Each is zero if there is none.
	sinceStored, sinceLateStored time.Duration
}

func (g Gap) renewals(now time.Time, unchanged func(owner string) time.Duration) (r renewals) {
	sinceWriteBegan := now.Sub(g.Began) + g.Took
	for _, h := range g.Holds {
		age := unchanged(h.Owner)
		if !isSharedLease(h) || age == 0 {
			continue
		}
		lateAfter := RenewalInterval(Lease(h)) / 2
		overdue := RenewalOverdue(h, age+g.shortest()) // a holder counts from the beginning of its write
		r.isDue = r.isDue || overdue > 0
		r.isLate = r.isLate || overdue > lateAfter
		r.sinceStored = Soonest(r.sinceStored, age)
		wasLate := now.Add(-age).Sub(renewalTime(h)) > lateAfter // a wrong clock only changes the length of a gap
		if wasLate && age <= sinceWriteBegan {
			r.sinceLateStored = Soonest(r.sinceLateStored, age)
		}
	}
	return r
}

// LeftForLeader returns how much longer a follower leaves the lock to the leader, or zero.
//
// A busy Shared lock always has pending changes, and a write that conflicts costs the API server as much as one that
// succeeds. So after a conflict, each grant to a claim or Job extends a follower's gap.
func (g Gap) LeftForLeader(now time.Time, t Turnover) time.Duration {
	if !g.Conflicted || !slices.ContainsFunc(g.Holds, isSharedLease) {
		return 0
	}
	quiet := min(now.Sub(g.Began), now.Sub(t.lastQueuedGrant))
	return max(LongestGap(g.Took)-quiet, 0)
}
