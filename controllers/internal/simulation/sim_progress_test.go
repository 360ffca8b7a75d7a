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
	for _, findStall := range []func() string{w.missingCollection, w.unusedHubGrant, w.decidedHolder, w.readyHolder} {
		w.monitor(findStall, 10*time.Second, limit)
	}
	if w.strictOrder { // other events usually end this stall within seconds
		w.monitor(w.idleMultiLock, time.Second, 2*time.Second)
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
	matches := func(ref *v1alpha1.ObjectRef) bool { return ref != nil && strings.HasPrefix(ref.Name+"-", r.name+"-") }
	return slices.ContainsFunc(protocol.LockNames(r.locks), func(name string) bool {
		l := c.lock(name)
		return l != nil && (int(l.Status.Waiting) > len(l.Status.Queue) ||
			slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return matches(h.Ref) }) ||
			slices.ContainsFunc(l.Status.Queue, func(w v1alpha1.Waiter) bool { return matches(w.Ref) }))
	})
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
