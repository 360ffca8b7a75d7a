package protocol

// On a lock with many holders, the controller waits after each write, so that the next one stores several handovers.
// Each decision then changes the lock, which would starve a multi-lock request: only a decision that changes nothing
// else can grant one. BatchInterval therefore allows a batch only for the kinds of request that are tested to tolerate
// it, and any other request turns batching off.
//
// A follower, a replica that is not the leader, would cut the leader's batches short. Once it has written such a lock,
// it leaves the lock to the leader while the grants continue, for up to maxFollowerBatch.

import (
	"reflect"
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

// BatchInterval returns the time for which a lock collects handovers after a write. It is zero unless the lock is large,
// and every holder and waiter is known to tolerate the delay. holds are those that the write has stored, or else those
// that it was based on.
func (s State) BatchInterval(holds []v1alpha1.Hold, requests []Request) time.Duration {
	limits := s.Limits.WithDefaults()
	if len(holds) < limits.BatchHolders || s.Spec.Hub != nil { // a member grants one request per write
		return 0
	}
	if slices.ContainsFunc(holds, holdPreventsBatch) || slices.ContainsFunc(requests, Request.preventsBatch) {
		return 0
	}
	return min(time.Duration(len(holds))*limits.BatchTimePerHolder, maxBatchInterval)
}

// isBatchableKind reports whether a holder or waiter is a Job, or a claim without a lease, for this one lock.
func isBatchableKind(ref *v1alpha1.ObjectRef, leaseSeconds *int32) bool {
	referent := DecodeRef(ref)
	referent.Namespace = ""
	isJobOrClaim := referent == Referent{Kind: KindJob} || referent == Referent{Kind: KindClaim}
	return isJobOrClaim && leaseSeconds == nil
}

func holdPreventsBatch(h v1alpha1.Hold) bool { return !isBatchableKind(h.Ref, h.LeaseDurationSeconds) }

// preventsBatch reports whether a request has any property that is not known to tolerate batching.
//
// It lists the properties that do, so a new field of Request turns batching off for the requests that set it. Before you
// add a field here, add its requests to TestLargeSemaphore_Twins in the simulator.
func (r Request) preventsBatch() bool {
	tolerant := Request{
		Waiter: r.Waiter,
		// Its position.
		Since: r.Since, Waited: r.Waited, Ahead: r.Ahead, FirstVersion: r.FirstVersion, InheritedOrder: r.InheritedOrder, Move: r.Move,
		// Its options.
		Once: r.Once, Group: r.Group, CancelsRunning: r.CancelsRunning, TryLock: r.TryLock,
		// What has become of it.
		TimedOut: r.TimedOut, Ineligible: r.Ineligible, Invalid: r.Invalid, RevokedToken: r.RevokedToken,
	}
	return !isBatchableKind(r.Ref, r.LeaseDurationSeconds) || !reflect.DeepEqual(r, tolerant) //nolint:govet // both have the same errors
}
