package protocol

import (
	"math"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Observed is what an observer knows of a lock, apart from the stored state. It counts
// durations on its own monotonic clock.
type Observed struct {
	// Requests are the requests for the lock, in any order. Those of holders are ignored. A
	// waiter in the stored queue that is missing here is taken off the queue, so a live
	// read must have shown that it doesn't wait any more. There may be more requests than
	// can be granted and queued at once. Then the first of them are enough.
	Requests []Request
	// MoreWaiting is how many others wait behind Requests.
	MoreWaiting int
	// Holds has the facts about each hold, by owner.
	Holds map[string]HoldFacts
	// MultiLocks are the multi-lock requests that can advance (see State.MultiLockCandidates).
	MultiLocks []MultiLockFacts
	// Groups are the groups in which a Job may supersede another. Each has its unfinished Jobs, which
	// must also be in Requests, and all Jobs from its latest second.
	Groups [][]GroupMember
	// CooldownAge is for how long closedSeconds and fencingToken have not changed.
	CooldownAge time.Duration
	// WaitingCountAge is for how long status.waiting has not changed.
	WaitingCountAge time.Duration
}

// HoldFacts is what an observer knows of a hold. The zero value gives no reason to end it.
type HoldFacts struct {
	// Unchanged is for how long the observer has seen this renewTime.
	Unchanged time.Duration
	// Held is for how long the observer has seen this hold.
	Held time.Duration
	// Ended: the Job, LockClaim or pod behind the hold has ended (rules: pods before the
	// next, no orphans). Live reads have proven it for a bound hold. For a leased hold, the
	// kubelet says that its pod has ended.
	Ended bool
	// SessionEnded: the session that the hold is bound to has ended.
	SessionEnded bool
	// SessionLease is the lease of that session; zero: the hold is in none.
	SessionLease time.Duration
	// Revoked is for how long the observer has seen that the hold is revoked.
	Revoked time.Duration
	// MustStop: somebody else has suspended or started the Job behind the hold. It must
	// stop, and wait again.
	MustStop bool
	// Idle reports whether the hold is a reservation, a pause or was never used. maxHoldSeconds and minHoldSeconds
	// don't apply to those.
	Idle bool
	// Done is the work that has succeeded under this hold, if it is to be done only once.
	Done string
	// Work is the run-once work that is in progress under this hold.
	Work string
	// Pin is the pinned request of the Job behind the hold. The zero value means that there is none to store.
	Pin v1alpha1.PinnedRequest
	// Claimed: the LockClaim behind the hold still exists, and would join the queue again
	// if the hold ended.
	Claimed bool
	// RenewedAtHub is when the hub was asked to renew the hold, by the clock of this cluster's API
	// server, if it has done so; zero: it has not.
	RenewedAtHub time.Time
}

// Effects are what the caller has to do, and to tell people, once the new state is stored.
type Effects struct {
	Granted  []v1alpha1.Hold
	Released []v1alpha1.Hold
	Expired  []v1alpha1.Hold
	Revoked  []v1alpha1.Hold
	// ClaimsToDelete are holds that are stale or have ended, but whose LockClaim still
	// exists. They end only after it is deleted. Otherwise the claim would join the queue
	// again.
	ClaimsToDelete []v1alpha1.Hold
	// Waiting are the requests that wait, with the next one first.
	Waiting []Request
	// Abandoned are the other leased requests of a client whose hold has just expired. The
	// client is dead, or was cut off for a whole lease. Each of its requests would cost the
	// others one more lease, so their claims are to be deleted. A client that is alive
	// after all asks again.
	Abandoned []Request
	// MultiLockReady are the waiting multi-lock requests for which this lock is free now.
	// MultiLockBlocked are the others.
	MultiLockReady, MultiLockBlocked []Request
	// MultiLocks are the multi-lock acquisitions and rollbacks to store.
	MultiLocks []MultiLockPlan
	// Supersessions are the plans for Observed.Groups.
	Supersessions []Supersession
	// AwaitingPredecessor are the owners of Jobs that must not start, even if they hold the lock, because a
	// Job that they cancel still does.
	AwaitingPredecessor []string
	// Deferred are passed over for now, and keep their position (see Request.Deferred).
	Deferred []Request
	// Ineligible are those that are never granted the lock.
	Ineligible []Request
	// GaveUp are the requests that don't wait any longer, and were not granted the lock: also
	// those whose work is done.
	GaveUp []Request
	// BlockedBy the first in Waiting isn't granted the lock: ErrHeld, ErrClosed, ErrMissing,
	// ErrDeleted, ErrTokensExhausted, ErrAtHub or ErrTokenBehind.
	BlockedBy error
	// OverCapacity are requests for more permits than the lock has. They don't wait, but they
	// will if the capacity is raised.
	OverCapacity []Request
	// RequeueAfter is how long until the lock must be decided again, although no event says so;
	// zero: never. It covers the new holds, too.
	RequeueAfter time.Duration
}

// Decide makes all decisions of the controller about a lock: whose hold ends or is revoked,
// who is granted the lock, and what the stored queue is. If the returned state has the same
// status as s, there is nothing to write.
func Decide(s State, o Observed, now time.Time) (State, Effects) {
	next, e := evaluateHolds(s, o.Holds, now)
	if next.Status.FencingToken != s.Status.FencingToken { // closed again, so nobody has seen this closing yet
		o.CooldownAge = 0
	}
	left := next.CooldownRemaining(o.CooldownAge)
	if e.RequeueAfter = Soonest(e.RequeueAfter, left); left == 0 && next.Status.ClosedSeconds > 0 {
		next = next.EndCooldown()
	}
	if client := s.lastClientOf(e.Expired); client != "" {
		abandoned := func(r Request) bool { return r.isAbandonedBy(client) }
		e.Abandoned = slices.DeleteFunc(slices.Clone(o.Requests), func(r Request) bool { return !abandoned(r) })
		o.Requests = slices.DeleteFunc(slices.Clone(o.Requests), abandoned)
	}
	groups, ordered := supersede(next, o, now)
	e.Supersessions, e.AwaitingPredecessor, e.Revoked = groups.plans, groups.awaiting, append(e.Revoked, groups.revoked...)
	q := grantInOrder(groups.state, next.deferDuplicates(ordered, o.Holds), now)
	e.Granted, e.Waiting, e.OverCapacity, e.GaveUp, e.BlockedBy = q.granted, q.waiting, q.overCapacity, q.gaveUp, q.blockedBy
	e.MultiLockReady, e.MultiLockBlocked, e.Ineligible, e.Deferred = q.free, q.multiLock, q.ineligible, q.deferred
	for _, h := range e.Granted {
		_, due := evaluateHold(s.Spec, h, HoldFacts{})
		e.RequeueAfter = Soonest(e.RequeueAfter, due)
	}
	next, due := updateQueue(s, q.state.pinRequests(o, q.granted), q.waiting, o)
	e.RequeueAfter = Soonest(e.RequeueAfter, due)
	e.MultiLocks = planMultiLocks(s, next, o.MultiLocks, e.MultiLockReady, now)
	return next, e
}

// lastClientOf returns the client that was last granted the lock, if it has one of these
// holds.
func (s State) lastClientOf(holds []v1alpha1.Hold) string {
	if slices.ContainsFunc(holds, func(h v1alpha1.Hold) bool { return h.Owner == s.Status.LastGranted }) {
		return s.Status.LastClient
	}
	return ""
}

// evaluateHolds decides about each hold, and ends and revokes holds accordingly.
func evaluateHolds(s State, facts map[string]HoldFacts, now time.Time) (State, Effects) {
	var e Effects
	next, cooldown := s, int32(0)
	for _, h := range s.Status.Holders {
		f := facts[h.Owner]
		verdict, due := evaluateHold(s.Spec, h, f)
		switch verdict {
		case keepHold:
			next = next.renewAtHub(h.Owner, f.RenewedAtHub)
			if s.Spec.Hub != nil {
				next = next.Remember(f.Done) // the hold stays until the hub knows
			}
			e.RequeueAfter = Soonest(e.RequeueAfter, due)
		case deleteClaimFirst:
			e.ClaimsToDelete = append(e.ClaimsToDelete, h)
		case releaseHold:
			next, _ = next.removeHold(h.Owner, h.FencingToken)
			next = next.Remember(f.Done)
			if !f.Idle {
				cooldown = max(cooldown, s.minHoldRemaining(f.Held))
			}
			e.Released = append(e.Released, h)
		case expireHold:
			next, _ = next.removeHold(h.Owner, h.FencingToken)
			cooldown = max(cooldown, s.minHoldRemaining(f.Held), s.Spec.LockDelaySeconds)
			e.Expired = append(e.Expired, h)
		case revokeHold:
			next, _ = next.Revoke(h.Owner, now)
			if s.Spec.MaxHoldPolicy == v1alpha1.MaxHoldFail && ExceedsMaxHold(s.Spec, f) {
				next = next.FailJob(h.Owner, v1alpha1.ReasonMaxHoldExceeded)
			}
			e.RequeueAfter = Soonest(e.RequeueAfter, due)
			e.Revoked = append(e.Revoked, h)
		}
	}
	return next.startCooldown(cooldown), e
}

type holdAction int

const (
	keepHold holdAction = iota
	releaseHold
	expireHold
	deleteClaimFirst
	revokeHold
)

// evaluateHold decides about one hold. If the hold stays, it also returns how long until it must
// be judged again, although there is no news of it; zero: never.
func evaluateHold(spec v1alpha1.DistLockSpec, h v1alpha1.Hold, f HoldFacts) (holdAction, time.Duration) {
	if f.Ended && f.Claimed {
		return deleteClaimFirst, 0
	}
	if f.Ended {
		return releaseHold, 0
	}
	over, revokedLeft := sessionHasEnded(h, f)
	if over || HoldIsStale(h, f.Unchanged) {
		if f.Claimed {
			return deleteClaimFirst, 0
		}
		return expireHold, 0
	}
	var stale, tooLong time.Duration
	if lease := Lease(h); lease > 0 {
		stale = lease + Margin(lease) - f.Unchanged
	}
	if h.RevokeTime != nil {
		return keepHold, Soonest(stale, revokedLeft)
	}
	if spec.MaxHoldSeconds != nil && !f.Idle {
		tooLong = time.Duration(*spec.MaxHoldSeconds)*time.Second - f.Held
		if ExceedsMaxHold(spec, f) {
			return revokeHold, stale
		}
	}
	if f.MustStop {
		return revokeHold, stale
	}
	return keepHold, Soonest(stale, tooLong)
}

// maxWaitingCountLag is how long status.waiting may be wrong. However many requests come and
// go in this time, they cost at most one write.
const maxWaitingCountLag = 3 * time.Second

// updateQueue writes the queue and the number of waiters together with any other change. If
// nothing else changes, it writes them only if the stored queue is outdated, or if the
// number has been wrong for long enough. Otherwise it returns how long until it writes the
// number.
func updateQueue(before, next State, waiting []Request, o Observed) (State, time.Duration) {
	if before.Missing {
		return before, 0
	}
	all := int32(min(len(waiting)+o.MoreWaiting, math.MaxInt32)) //nolint:gosec // bounded here
	if before.Outdated {
		waiting = nil
	}
	if equalExceptQueue(before.Status, next.Status) && !before.queuedModesAreStale() && !queueIsOutdated(before.Status.Queue, waiting) {
		if all == before.Status.Waiting {
			return before, 0
		}
		if left := maxWaitingCountLag - o.WaitingCountAge; left > 0 {
			return before, left
		}
	}
	next = next.clone()
	next.Status.Queue = queueOf(waiting)
	next.Status.QueuedWithCapacity = len(waiting) > 0 && next.Spec.Permits() != nil
	next.Status.Waiting = all
	return next, 0
}

func equalExceptQueue(a, b v1alpha1.DistLockStatus) bool {
	a.Queue, a.Waiting = b.Queue, b.Waiting
	return equality.Semantic.DeepEqual(a, b)
}

// Soonest returns the shortest of the durations. Zero stands for never.
func Soonest(ds ...time.Duration) time.Duration {
	var first time.Duration
	for _, d := range ds {
		if d > 0 && (first == 0 || d < first) {
			first = d
		}
	}
	return first
}
