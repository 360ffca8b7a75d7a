package view

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// maxStreak is how long batches follow each other without a gap.
	maxStreak = 500 * time.Millisecond
	// A gap lasts as long as gapWrites writes, which is enough for another writer to read and write.
	gapWrites = 4
	maxGap    = maxBatchWait / 2
	// maxGapGrowth limits how much a dead holder slows the others until it expires.
	maxGapGrowth = 4
)

// rhythm leaves gaps between batches. A writer that must read first always loses against one that writes
// continuously, so without gaps no hold could be renewed, and the controller could not queue a waiter.
type rhythm struct {
	streakBegan, lastWrite time.Time
	gap                    time.Duration
}

// record notes a write that has just been answered.
func (r *rhythm) record(began time.Time) {
	if began.Sub(r.lastWrite) >= r.gap {
		r.streakBegan = began
	}
	r.lastWrite = time.Now()
	r.gap = min(gapWrites*time.Since(began), maxGap)
}

// pause returns how long the next batch must wait. combined means that it has several changes. The gaps
// grow while a renewal is overdue.
func (r *rhythm) pause(combined bool, overdue time.Duration) time.Duration {
	longStreak := combined && time.Since(r.streakBegan) > maxStreak
	if !longStreak && overdue == 0 {
		return 0
	}
	return min(r.gap+overdue, maxGapGrowth*r.gap, maxGap) - time.Since(r.lastWrite)
}

// renewalOverdue returns for how long a Shared holder, of any client, has probably been trying to renew, or zero.
func (v *View) renewalOverdue() (longest time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.lock == nil {
		return 0
	}
	now := v.now()
	for _, h := range v.lock.Status.Holders {
		lease, unchanged := protocol.Lease(h), now.Observed(v.holds[h.Owner].Changed)
		if h.Mode == v1alpha1.Shared && unchanged < lease {
			longest = max(longest, unchanged-lease/3)
		}
	}
	return longest
}
