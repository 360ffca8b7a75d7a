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
	// maxExtendedGap bounds a gap that other writers keep extending.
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

// RenewalsAhead returns how many Shared holders have been due to renew for longer than an owner. All holders get the same
// order, but it compares their clocks, so it can only decide who retries first.
func RenewalsAhead(holds []v1alpha1.Hold, owner string, now time.Time) int {
	due := slices.DeleteFunc(slices.Clone(holds), func(h v1alpha1.Hold) bool {
		isDue := isSharedLease(h) && h.RevokeTime == nil && !renewalTime(h).After(now)
		return !isDue && h.Owner != owner
	})
	slices.SortStableFunc(due, func(a, b v1alpha1.Hold) int { return renewalTime(a).Compare(renewalTime(b)) })
	return max(slices.IndexFunc(due, func(h v1alpha1.Hold) bool { return h.Owner == owner }), 0)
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
// lasts until one is stored, so that they alternate with the controller's writes. If that is too slow for them, each
// stored renewal extends the gap for the next, which also lets a saturated API server catch up.
func (g Gap) Left(now time.Time, unchanged func(owner string) time.Duration) time.Duration {
	if !slices.ContainsFunc(g.Holds, isSharedLease) {
		return 0
	}
	short, elapsed := min(g.Took, MaxGap), now.Sub(g.Began)
	due, late, sinceRenewal := 0, false, elapsed
	for _, h := range g.Holds {
		age := unchanged(h.Owner)
		overdue := RenewalOverdue(h, age+short) // a holder counts from the beginning of its write
		if overdue > 0 {
			due++
			late = late || overdue > RenewalInterval(Lease(h))/2
		}
		sinceRenewal = Soonest(sinceRenewal, age)
	}
	switch renewed := sinceRenewal < elapsed-short; {
	case late && due > 1:
		return g.leftIfExtended(elapsed, sinceRenewal)
	case due > 0 && !renewed && !g.Conflicted:
		return max(LongestGap(g.Took)-elapsed, 0)
	case g.Conflicted:
		return 0
	}
	return max(short-elapsed, 0)
}

// LeftForLeader returns how much longer a follower leaves the lock to the leader, or zero.
//
// A busy Shared lock always has pending changes, and a write that conflicts costs the API server as much as one that
// succeeds. So after a conflict, each grant by another writer extends a follower's gap.
func (g Gap) LeftForLeader(now time.Time, t Turnover) time.Duration {
	if !g.Conflicted || !slices.ContainsFunc(g.Holds, isSharedLease) {
		return 0
	}
	return g.leftIfExtended(now.Sub(g.Began), now.Sub(t.lastGrant))
}

func (g Gap) leftIfExtended(elapsed, sinceExtension time.Duration) time.Duration {
	left := LongestGap(g.Took) - min(elapsed, sinceExtension)
	return max(min(left, maxExtendedGap-elapsed), 0)
}
