package simulation

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// quietFeatures put requests into lasting states. They exclude the limits that keep restarting a Job, and renewals.
var quietFeatures = sets.New(
	"capacity", "slots", "minHold", "perKey", "hub", "multi-lock", "mode", "permits", "once", "ahead", "skip", "timeout", "guest",
	"small-limits", "supersede", "cancel", "before-1.36", "revoke", "edit-capacity", "edit-namespaces", "delete-job", "unstartable", "scheduled",
)

// While nothing changes, the controller writes only what docs/reference/controller.md lists as periodic, whatever state
// the requests are in.
func TestRandomSchedules_QuietWhileNothingChanges(t *testing.T) {
	t.Parallel()
	// A yield revokes, requeues and releases, and then grants and starts, on up to three locks or at a hub.
	const writesPerYield = 40
	forSeeds(t, func(w *world) {
		g := newGenerator(w)
		g.enabled = g.enabled.Intersection(quietFeatures)
		g.kinds, g.endless, w.strictOrder = []requestKind{job, job, claim}, true, false
		g.createLocks()
		var users []*observer
		for _, c := range w.clusters() {
			users = append(users, c.observe())
		}
		for range 4 + w.rand.IntN(6) {
			w.after(w.randomDuration(10*time.Second), nil, g.submitRequest)
			w.after(w.randomDuration(15*time.Second), nil, pick(w, g.administer, g.injectFault))
		}
		w.local.submit(request{kind: pick(w, boundKinds...), locks: pick(w, "absent", "b,absent")})
		w.runFor(20 * time.Second)
		g.enabled = nil // no user acts from now on
		// Timeouts pass, then partial holds advance, and then idle keys are deleted. The period begins just before the
		// controller sweeps the waiters and reports on hubs.
		for _, at := range []time.Duration{time.Hour, 2 * time.Hour, 209 * time.Minute} {
			w.pauseControllersUntil(at)
			w.runFor(50 * time.Second)
		}
		period := pick(w, time.Minute, time.Minute, time.Minute, time.Minute, 11*time.Minute)

		var writes []string
		w.extraDelay = func(_ *connection, written client.Object) time.Duration {
			if written != nil && kindOf(written) != "Lease" { // a member's heartbeat
				writes = append(writes, describe(change{object: written}))
			}
			return 0
		}
		for _, o := range users {
			o.events = nil
		}
		yieldsBefore := w.yieldsSince(time.Hour)
		w.runFor(period)
		for _, o := range users {
			for _, e := range o.events {
				if e.Reason != events.HubAvailable {
					writes = append(writes, e.Reason+": "+e.Message)
				}
			}
		}
		allowed := writesPerYield * w.yieldsSince(w.now-period-time.Minute)
		for _, r := range w.requests {
			if r.obstacle == rejectedPod && r.cluster.holds(r) {
				allowed += 2 * len(protocol.LockNames(r.locks)) // touches
			}
			if w.exceedsMemberCapacity(r) { // each replica renews its grant at the hub
				allowed += len(w.local.liveReplicas()) * (1 + int(period/(10*time.Second)))
			}
			if yieldsBefore > 0 {
				allowed++ // a requeued Job gets its reason later
			}
		}
		if len(writes) > allowed {
			w.failf("%d writes and events, want at most %d:\n%s", len(writes), allowed, strings.Join(writes[:min(len(writes), 20)], "\n"))
		}
	})
}

// exceedsMemberCapacity reports whether the hub has granted a request that waits because the member's lock is smaller.
func (w *world) exceedsMemberCapacity(r *request) bool {
	if w.hub == nil || r.cluster != w.local || r.object == nil || w.local.holds(r) {
		return false
	}
	member, hub := w.local.lock(r.locks), w.hub.lock(r.locks)
	if member == nil || hub == nil || ptr.Deref(member.Spec.Permits(), math.MaxInt32) >= ptr.Deref(hub.Spec.Permits(), math.MaxInt32) {
		return false
	}
	return slices.ContainsFunc(hub.Status.Holders, func(h v1alpha1.Hold) bool {
		return h.Ref != nil && strings.HasSuffix(h.Ref.Name, string(r.object.GetUID()))
	})
}

// pauseControllersUntil lets time pass without simulating the replicas' polls.
func (w *world) pauseControllersUntil(end time.Duration) {
	for _, c := range w.clusters() {
		for _, r := range c.liveReplicas() {
			w.pause(r.process, end-w.now)
		}
	}
	w.runFor(end - w.now)
}

// yieldsSince counts the holds that were revoked since a given time, after at least the default start timeout.
func (w *world) yieldsSince(since time.Duration) int {
	yields := sets.New[string]()
	for _, c := range w.clusters() {
		for _, version := range c.history {
			l, isLock := version.Object.(*v1alpha1.DistLock)
			if !isLock {
				continue
			}
			for _, h := range l.Status.Holders {
				if h.RevokeTime == nil || time.Since(h.RevokeTime.Time) > w.now-since {
					continue
				}
				if h.RevokeTime.Sub(h.AcquireTime.Time) >= protocol.DefaultStartTimeout {
					yields.Insert(fmt.Sprint(h.Owner, h.FencingToken))
				}
			}
		}
	}
	return yields.Len()
}
