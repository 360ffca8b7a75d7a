package protocol

import (
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

const (
	// maxBatchInterval bounds the time for which a lock collects handovers.
	maxBatchInterval = 2 * time.Second
	// maxFollowerBatch bounds how long a follower leaves such a lock to the leader. It must keep observing the holders'
	// Jobs, in order to judge their starts after a failover.
	maxFollowerBatch = 15 * time.Second
)

// Batch is the time after one of the controller's writes in which a large lock collects handovers. The next write stores
// them together, because each write costs the API server time for every holder. The zero value has ended.
type Batch struct {
	// Began is when the write was answered.
	Began time.Time
	// Interval is the result of BatchInterval for the write.
	Interval time.Duration
	// Conflicted means that another write came first.
	Conflicted bool
}

// Left returns the rest of the batch, or zero. A write that has conflicted is retried at once.
func (b Batch) Left(now time.Time) time.Duration {
	if b.Interval == 0 || b.Conflicted {
		return 0
	}
	return max(b.Interval-now.Sub(b.Began), 0)
}

// LeftForLeader returns how much longer a follower leaves the lock to the leader, or zero. Each grant extends that time,
// also after a successful write, which may have cut the leader's batch short.
func (b Batch) LeftForLeader(now time.Time, t Turnover) time.Duration {
	if b.Interval == 0 {
		return 0
	}
	elapsed := now.Sub(b.Began)
	quiet := min(elapsed, now.Sub(t.lastQueuedGrant))
	left := min(2*b.Interval-quiet, maxFollowerBatch-elapsed)
	return max(left, 0)
}

// BatchInterval returns the time for which a lock collects handovers after a write. It is zero if the lock is small, or
// if it has a holder or waiter that cannot wait. holds are those that the write has stored, or else those that
// it was based on.
func BatchInterval(spec v1alpha1.DistLockSpec, holds []v1alpha1.Hold, requests []Request) time.Duration {
	cannotWait := func(r Request) bool { return r.FromMember || r.LeaseDurationSeconds != nil }
	hasApplication := slices.ContainsFunc(holds, isSharedLease) || slices.ContainsFunc(holds, InSession)
	if len(holds) < Limits.BatchHolders || spec.Hub != nil || hasApplication || slices.ContainsFunc(requests, cannotWait) {
		return 0
	}
	return min(time.Duration(len(holds))*Limits.BatchTimePerHolder, maxBatchInterval)
}
