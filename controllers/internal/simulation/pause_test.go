package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// pauseLock pauses a lock for d or, if d is zero, until the pause is deleted.
func (c *cluster) pauseLock(name string, d time.Duration) *v1alpha1.LockClaim {
	pause := protocol.PauseClaim(lockKey(name), fmt.Sprint(c.version), "maintenance")
	if d > 0 {
		lockclaim.SetPauseEnd(pause, time.Now().Add(d+time.Second))
	}
	return must(c.create("admin", pause)).(*v1alpha1.LockClaim)
}

// overwritePause gives a pause another reason, and makes it end after d, unless it has already ended.
func (c *cluster) overwritePause(pause *v1alpha1.LockClaim, d time.Duration) {
	if latest(c, pause) == nil {
		return
	}
	c.changeClaim(pause, func(next *v1alpha1.LockClaim) {
		next.Annotations[v1alpha1.PauseAnnotation] = "overwritten"
		lockclaim.SetPauseEnd(next, time.Now().Add(d+time.Second))
	})
}

// checkPause reports a grant while a pause heads the stored queue. Once a pause holds the lock,
// checkHoldsBesidePause takes over.
func (c *cluster) checkPause(l *v1alpha1.DistLock) {
	before := c.previous[l.UID]
	c.previous[l.UID] = l
	if before == nil {
		return
	}
	c.checkHoldsBesidePause(before, l)
	if len(before.Status.Queue) == 0 {
		return
	}
	head, _ := c.store["LockClaim"][lockKey(before.Status.Queue[0].Ref.Name)].(*v1alpha1.LockClaim)
	for _, h := range l.Status.Holders {
		_, held := protocol.State{Status: before.Status}.Hold(h.Owner)
		if lockclaim.IsPause(head) && !held && h.RevokeTime == nil && (h.Ref == nil || !strings.HasPrefix(h.Ref.Name, protocol.PausePrefix)) {
			c.world.failf("pause: %s was granted to %s while it was paused", l.Name, h.Owner)
		}
	}
}

// A pause precedes waiters of any age and priority.
func TestPause_PrecedesAllWaiters(t *testing.T) {
	t.Parallel()
	forKinds(t, allKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{Capacity: new(int32(1))}, "a")
		holder := w.local.start(request{kind: kind, locks: "a", duration: time.Minute})
		waiter := w.local.submit(request{kind: kind, locks: "a", ahead: 3600})
		w.runFor(30 * time.Second)
		pause := w.local.pauseLock("a", 0)
		if w.runUntil(5*time.Minute, waiter.started) || holder.outcome != succeeded {
			w.failf("want the holder to finish and the waiter not to start")
		}
		must(w.local.delete("admin", pause))
		w.within(5*time.Second, "the waiter starts", waiter.started)
	})
}

// A timed pause ends on time, despite maxHoldSeconds and a restart.
func TestPause_TimedEnd(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MaxHoldSeconds: new(int32(15))}, "a")
		w.local.pauseLock("a", 10*time.Minute)
		w.runFor(5 * time.Minute)
		w.local.crashControllers()
		waiter := w.local.submit(request{kind: job, locks: "a"})
		w.startControllers()
		if w.runUntil(5*time.Minute-time.Second, waiter.started) || w.local.lock("a").Status.Holders[0].RevokeTime != nil {
			w.failf("the pause ended early")
		}
		w.within(5*time.Second, "the waiter starts", waiter.started)
	})
}

// A pause ends at its new end time, even if the controller's cache still has the earlier one at that time.
func TestPause_EndMovedBehindStalledWatch(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		pause := w.local.pauseLock("a", time.Minute)
		w.runFor(time.Second)
		waiter := w.local.submit(request{kind: job, locks: "a"})
		w.runFor(50 * time.Second)
		w.local.delayWatch("LockClaim", time.Minute)
		w.local.overwritePause(pause, 5*time.Minute)
		if w.runUntil(5*time.Minute, waiter.started) {
			w.failf("the pause ended early")
		}
		w.within(10*time.Second, "the waiter starts", waiter.started)
	})
}

// A pause with spec.renewSeconds keeps that end time, whatever its annotation says.
func TestPause_EndInSpec(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		pause := protocol.PauseClaim(lockKey("a"), "upgrade", "maintenance")
		pause.Spec.RenewSeconds = new(int32(120))
		lockclaim.SetPauseEnd(pause, time.Now())
		must(w.local.create("admin", pause))
		w.runFor(time.Second)
		waiter := w.local.submit(request{kind: job, locks: "a"})
		if w.runUntil(118*time.Second, waiter.started) {
			w.failf("the pause ended early")
		}
		w.within(10*time.Second, "the waiter starts", waiter.started)
	})
}

// The lock gets an event with the new reason of an overwritten pause.
func TestPause_OverwrittenReasonInEvent(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		pause := w.local.pauseLock("a", 0)
		w.runFor(time.Second)
		w.local.submit(request{kind: job, locks: "a"})
		w.runFor(time.Minute)
		user := w.local.observe()
		w.local.overwritePause(pause, time.Minute)
		w.within(30*time.Second, "the lock has the event", func() bool {
			return slices.ContainsFunc(user.events, func(e corev1.Event) bool {
				return e.InvolvedObject.Kind == "DistLock" && strings.Contains(e.Message, `"overwritten"`)
			})
		})
	})
}

// pauseEventsOn returns the messages of the events about a pause on one kind of object.
func (o *observer) pauseEventsOn(kind string) (messages []string) {
	for _, e := range o.events {
		if e.Reason == events.Paused && e.InvolvedObject.Kind == kind {
			messages = append(messages, e.Message)
		}
	}
	return messages
}

// The lock gets an event for each pause, but a waiting Job only for the first.
func TestPause_OneEventForEachWaitingJob(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		const jobs, pauses = 3, 5
		w.withLocks(spec{}, "a")
		user := w.local.observe()
		w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Minute})
		for range jobs {
			w.local.submit(request{kind: job, locks: "a"})
		}
		for range pauses {
			pause := w.local.pauseLock("a", 0)
			w.runFor(10 * time.Second)
			must(w.local.delete("admin", pause))
			w.runFor(10 * time.Second)
		}
		if onJobs, onLock := user.pauseEventsOn("Job"), user.pauseEventsOn("DistLock"); len(onJobs) != jobs || len(onLock) != pauses {
			w.failf("the Jobs have %d events and the lock has %d, want %d and %d", len(onJobs), len(onLock), jobs, pauses)
		}
	})
}

// An idle lock is not reconciled until the next sweep of its waiters, even if it has more pauses than its stored queue holds.
func TestPause_QuietBeyondStoredQueue(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		w.withLocks(spec{}, "a")
		const pauses = 50
		user := w.local.observe()
		for range pauses {
			w.local.pauseLock("a", 0)
		}
		// Time can stand still while the controller spins, so each run also ends at a number of events.
		if w.runUntil(2*time.Second, func() bool { return len(user.events) > 2*pauses }) {
			w.failf("%d pauses have caused %d events", pauses, len(user.events))
		}
		before := len(user.events)
		w.runUntil(time.Second, func() bool { return len(user.events) > before })
		if next := w.local.replicas[0].due[lockKey("a")] - w.now; len(user.events) > before || next < time.Minute {
			w.failf("the idle lock has got %d events, and its next reconcile is in %s", len(user.events)-before, next)
		}
	})
}

// Every waiting claim shows the reason, and only during the pause.
func TestPause_ReasonOnWaitingClaims(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Minute})
		var last *request
		for range 3 * v1alpha1.MaxQueue {
			last = w.local.submit(request{kind: claim, locks: "a"})
		}
		shows := func() bool {
			return strings.Contains(fmt.Sprint(latest(w.local, last.object.(*v1alpha1.LockClaim)).Status), "maintenance")
		}
		w.runFor(5 * time.Second)
		pause := w.local.pauseLock("a", 0)
		w.within(5*time.Second, "the reason appears", shows)
		must(w.local.delete("admin", pause))
		w.within(5*time.Second, "the reason disappears", func() bool { return !shows() })
	})
}

// A multi-lock claim does not name a pause after its end, even if it has left the lock's queue meanwhile.
func TestPause_NoStaleReasonOnMultiLockClaim(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a", "b")
		w.local.start(request{kind: claim, locks: "a", duration: 2 * time.Minute})
		both := w.local.submit(request{kind: claim, locks: "a,b", ahead: 600})
		w.within(time.Minute, "it is queued", func() bool { return len(w.local.lock("a").Status.Queue) == 1 })
		pause := w.local.pauseLock("a", 0)
		w.runFor(5 * time.Second)
		w.local.deleteLock("b")
		w.runFor(15 * time.Second)
		must(w.local.delete("admin", pause))
		w.runFor(15 * time.Second)
		if shown := lockclaim.Condition(latest(w.local, both.object.(*v1alpha1.LockClaim))); strings.Contains(shown.Message, "paused") {
			w.failf("after the pause, the claim says: %s", shown.Message)
		}
		w.local.createLock("b", spec{})
	})
}

// A pending pause is no waiter in the event of a waiting Job, within the stored queue and beyond it.
func TestPause_NoPositionInEvent(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: 2 * time.Minute})
		w.local.pauseLock("a", 3*time.Minute)
		w.runFor(time.Second)
		user := w.local.observe()
		for position := 1; position <= v1alpha1.MaxQueue+2; position++ {
			user.events = nil
			w.local.submit(request{kind: job, locks: "a"})
			w.runFor(5 * time.Second)
			want := fmt.Sprintf("; position %d of %d", position, position)
			i := slices.IndexFunc(user.events, func(e corev1.Event) bool { return e.Reason == events.Waiting })
			if i < 0 || !strings.HasSuffix(user.events[i].Message, want) {
				w.failf("want %q in the events %v", want, user.events)
			}
		}
	})
}

// Resuming a lock starts no cooldown.
func TestPause_NoCooldownAfterResume(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{MinHoldSeconds: 60}, "a")
		pause := w.local.pauseLock("a", 0)
		w.runFor(time.Second)
		must(w.local.delete("admin", pause))
		w.local.start(request{kind: job, locks: "a"})
	})
}

// A multi-lock request gives up its partial hold of a paused lock, so it does not start during the pause. It starts afterwards,
// before a later waiter. A request that has started keeps its locks.
func TestPause_EndsPartialHold(t *testing.T) {
	t.Parallel()
	for _, requester := range []request{{kind: job}, {kind: claim}, {kind: program}} {
		scenario(t, func(w *world) {
			w.withLocks(spec{}, "a", "b")
			w.local.start(request{kind: claim, locks: "a", duration: 5 * time.Second})
			w.local.start(request{kind: claim, locks: "b", duration: time.Minute})
			both := w.local.submit(request{kind: requester.kind, locks: "a,b", ahead: 600, duration: time.Minute})
			w.runFor(15 * time.Second)
			w.within(0, "it has a partial hold", func() bool { return len(w.local.lock("a").Status.Holders) == 1 })
			later := w.local.submit(request{kind: job, locks: "a"})
			w.local.pauseLock("a", 3*time.Minute)
			w.runFor(2 * time.Minute)
			w.within(0, "it has not started", func() bool { return !both.started() })
			w.within(2*time.Minute, "it starts after the pause", both.started)
			w.within(0, "the later waiter has not passed it", func() bool { return !later.started() })
			token := w.local.lock("a").Status.FencingToken
			w.local.pauseLock("a", time.Minute)
			w.runFor(20 * time.Second)
			w.within(0, "it keeps its hold", func() bool { return w.local.lock("a").Status.FencingToken == token })
		})
	}
}

// A waiter is told of the pause that ends last, in whichever order the pauses began.
func TestPause_WaiterIsToldOfLastEnd(t *testing.T) {
	t.Parallel()
	for _, durations := range [][]time.Duration{{0, time.Hour}, {time.Hour, 0}} {
		simulate(t, 0, func(w *world) {
			w.withLocks(spec{}, "a")
			for _, d := range durations {
				w.local.pauseLock("a", d)
				w.runFor(time.Second)
			}
			waiter := w.local.storeClaim(bareClaim("waiter", "a"))
			w.runFor(5 * time.Second)
			if said := lockclaim.Condition(latest(w.local, waiter)).Message; !strings.HasSuffix(said, `paused: "maintenance" (and 1 other pause)`) {
				w.failf("the waiter is told: %s", said)
			}
		})
	}
}
