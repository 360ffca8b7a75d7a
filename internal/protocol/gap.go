package protocol

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

const (
	// MaxGap is the longest gap, unless maxGapWrites writes take longer. That bounds how much a dead holder slows
	// a busy lock until its lease expires.
	MaxGap       = 250 * time.Millisecond
	maxGapWrites = 4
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

// Gap returns how long a writer pauses after a write of the given duration, so that others can write.
//
// A writer that must read first always loses against one that writes continuously. The gap grows while a renewal is
// overdue, because a distant holder needs more time between its read and its write.
func Gap(took, overdue time.Duration) time.Duration {
	return min(took+overdue, max(MaxGap, maxGapWrites*took))
}

// GapAfterWrite returns how long the controller leaves a lock alone after it has stored these holds. It would write a
// busy semaphore continuously, and the gap lets renewals, try-locks and older clients through.
func GapAfterWrite(holds []v1alpha1.Hold, facts map[string]HoldFacts, took time.Duration) time.Duration {
	var gap time.Duration
	for _, h := range holds {
		if isSharedLease(h) {
			gap = max(gap, Gap(took, RenewalOverdue(h, facts[h.Owner].Unchanged)))
		}
	}
	return gap
}

// GapAfterConflict returns how long a replica leaves a lock with these holds alone after its write has conflicted, or
// zero if it retries at once.
//
// A busy Shared lock always has pending changes, and a write that conflicts costs the API server as much as one that
// succeeds. So a follower leaves most of the time to the leader. The leader has usually lost against the very renewal
// that was late, and leaves a gap for the others after its next write.
func GapAfterConflict(holds []v1alpha1.Hold, facts map[string]HoldFacts, took time.Duration, leads bool) time.Duration {
	gap := GapAfterWrite(holds, facts, took)
	if leads || gap == 0 {
		return 0
	}
	return max(gap, maxGapWrites*took)
}
