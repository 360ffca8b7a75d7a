package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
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

// While nothing changes, the controller writes only what docs/reference/footprint.md lists as periodic, whatever state
// the requests are in.
func TestRandomSchedules_QuietWhileNothingChanges(t *testing.T) {
	const (
		settling = 65 * time.Minute // until every waiting Job has its stored reason, and idle keys are deleted
		period   = 20 * time.Minute
		// A yield revokes, requeues and releases, and then grants and starts, on up to three locks or at a hub.
		writesPerYield = 40
	)
	forSeeds(t, func(w *world) {
		g := newGenerator(w)
		g.enabled = g.enabled.Intersection(quietFeatures)
		g.kinds, g.endless, w.strictOrder = []requestKind{job, job, claim}, true, false
		var users []*observer
		observedSchedule(w, g, func(o *observer) { users = append(users, o) })
		w.local.submit(request{kind: pick(w, boundKinds...), locks: pick(w, "absent", "b,absent")})
		w.runFor(settling)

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
		yieldsBefore := w.yieldsSince(w.now - settling)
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
				allowed += 4 * len(protocol.LockNames(r.locks)) // touches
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

// yieldsSince counts the holds of Jobs that could not start and were revoked since a given time. It fails the
// simulation if one of them had less than the default start timeout.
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
				yields.Insert(fmt.Sprint(h.Owner, h.FencingToken))
				if held := h.RevokeTime.Sub(h.AcquireTime.Time); held < protocol.DefaultStartTimeout {
					w.failf("%s was revoked after %s", h.Owner, held)
				}
			}
		}
	}
	return yields.Len()
}
