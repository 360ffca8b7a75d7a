package simulation

import (
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// monitorProgress fails the simulation if a lock stalls for longer than any injected pause or outage.
func (w *world) monitorProgress() {
	const limit = 4 * time.Minute
	for _, findStall := range []func() string{w.missingCollection, w.unusedHubGrant, w.decidedHolder, w.readyHolder, w.collectionDuringPause} {
		w.monitor(findStall, 10*time.Second, limit)
	}
	if w.strictOrder { // other events usually end this stall within seconds
		w.monitor(w.idleMultiLock, time.Second, 2*time.Second)
		w.monitor(w.collectionDuringPause, time.Second, 5*time.Second)
	}
}

func (w *world) monitor(findStall func() string, interval, limit time.Duration) {
	last, since := "", w.now
	var check func()
	check = func() {
		if stall := findStall(); stall == "" || stall != last {
			last, since = stall, w.now
		} else if w.now-since > limit {
			w.failf("progress: %s for %s", stall, limit)
		}
		w.after(interval, nil, check)
	}
	check()
}

// idleMultiLock reports a multi-lock request that is waiting although all its locks are free.
func (w *world) idleMultiLock() string {
	isTaken := func(name string) bool {
		l := w.local.lock(name)
		return l == nil || len(l.Status.Holders)+len(l.Status.Queue) > 0 || l.Status.ClosedSeconds > 0
	}
	for _, r := range w.requests {
		waiting := r.kind != program && !r.started() && !r.ended() && !r.deleted && !r.isMarked
		if waiting && protocol.IsMultiLock(r.locks) && !slices.ContainsFunc(protocol.LockNames(r.locks), isTaken) {
			return r.name + " waits although all its locks are free"
		}
	}
	return ""
}

// missingCollection reports a multi-lock request that has waited five minutes while none collects.
func (w *world) missingCollection() (stall string) {
	for _, r := range w.requests {
		if !protocol.IsMultiLock(r.locks) || r.outcome != "" || r.isRunning() {
			continue
		}
		if w.local.holdsOrQueues(r) {
			return ""
		}
		// A revoked Job, and a program that retries, start waiting again.
		if r.kind == claim && w.now-r.created+time.Duration(r.ahead)*time.Second > 5*time.Minute {
			stall = "no request collects although " + r.name + " is overdue"
		}
	}
	return stall
}

func (c *cluster) holdsOrQueues(r *request) bool {
	return slices.ContainsFunc(protocol.LockNames(r.locks), func(name string) bool {
		l := c.lock(name)
		return l != nil && (int(l.Status.Waiting) > len(l.Status.Queue) ||
			slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return r.isBehind(h.Ref) }) ||
			slices.ContainsFunc(l.Status.Queue, func(w v1alpha1.Waiter) bool { return r.isBehind(w.Ref) }))
	})
}

// isBehind reports whether a reference is to the request's Job, or to one of its claims.
func (r *request) isBehind(ref *v1alpha1.ObjectRef) bool {
	return ref != nil && strings.HasPrefix(ref.Name+"-", r.name+"-")
}

// collectionDuringPause reports a multi-lock request that keeps a lock, or queues for one that is not paused, while a pause holds
// another of its locks.
func (w *world) collectionDuringPause() string {
	for _, r := range w.requests {
		if !r.awaitsPausedLocks() {
			continue
		}
		for _, name := range protocol.LockNames(r.locks) {
			l := r.cluster.lock(name)
			if l != nil && !isHeldByPause(l) && (r.hasPartialHold(l) || r.isQueuedFor(l)) {
				return r.name + " collects " + name + " while a pause holds another of its locks"
			}
		}
	}
	return ""
}

// awaitsPausedLocks reports whether a multi-lock request is waiting while a pause holds one of its locks.
func (r *request) awaitsPausedLocks() bool {
	waiting := !r.started() && !r.ended() && !r.deleted && !r.isMarked
	isPaused := func(name string) bool { return isHeldByPause(r.cluster.lock(name)) }
	return waiting && protocol.IsMultiLock(r.locks) && slices.ContainsFunc(protocol.LockNames(r.locks), isPaused)
}

// isHeldByPause is false for a nil lock.
func isHeldByPause(l *v1alpha1.DistLock) bool {
	return l != nil && slices.ContainsFunc(l.Status.Holders, protocol.IsPauseHold)
}

func (r *request) hasPartialHold(l *v1alpha1.DistLock) bool {
	return slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return r.isBehind(h.Ref) && h.RevokeTime == nil })
}

func (r *request) isQueuedFor(l *v1alpha1.DistLock) bool {
	return slices.ContainsFunc(l.Status.Queue, func(w v1alpha1.Waiter) bool { return r.isBehind(w.Ref) })
}

// unusedHubGrant reports a grant that a partitioned member has never acknowledged.
func (w *world) unusedHubGrant() string {
	if w.now >= w.partitionedUntil {
		return ""
	}
	for _, o := range w.hub.list("LockClaim", client.InNamespace(memberNamespace)) {
		if c := o.(*v1alpha1.LockClaim); lockclaim.HoldsAtHub(c) && c.Annotations[v1alpha1.RenewedAnnotation] == "" {
			return "the hub keeps a lock for the lost waiter " + c.Name
		}
	}
	return ""
}
