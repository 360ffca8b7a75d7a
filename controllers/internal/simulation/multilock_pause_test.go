package simulation

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A migration that waits for a paused semaphore keeps no other work from its customer's lock, whether the pause begins before it
// queues for that lock, while it does, or after it has collected it. It runs after the resume, before a later waiter.
func TestMultiLock_KeepsNothingDuringPause(t *testing.T) {
	t.Parallel()
	for name, pauseAfter := range map[string]time.Duration{"not queued": 0, "queued": 5 * time.Second, "partial hold": 40 * time.Second} {
		t.Run(name, func(t *testing.T) {
			forKinds(t, allKinds, func(w *world, kind requestKind) {
				w.local.createLock("pool", spec{Capacity: new(int32(1))})
				w.withLocks(spec{}, "db")
				w.monitor(w.collectionDuringPause, time.Second, 2*time.Second)
				w.local.start(request{kind: claim, locks: "db", duration: 30 * time.Second})
				if name == "partial hold" {
					w.local.start(request{kind: claim, locks: "pool", duration: 50 * time.Second})
				}
				w.after(pauseAfter, nil, func() { w.local.pauseLock("pool", 3*time.Minute) })
				migration := w.local.queue(request{kind: kind, locks: "db,pool", ahead: 600})
				w.runFor(time.Minute)
				waiter := w.local.submit(request{kind: job, locks: "pool"})
				w.local.start(request{kind: job, locks: "db"})
				w.keepWaiting("during the pause", migration)
				w.within(2*time.Minute, "the migration starts after the pause", migration.started)
				w.within(0, "the later waiter has not passed it", func() bool { return !waiter.started() })
			})
		})
	}
}

// A request for two paused locks keeps neither until both pauses have ended.
func TestMultiLock_TwoPausedLocks(t *testing.T) {
	t.Parallel()
	for _, locks := range []string{"a,b", "b,a"} {
		scenario(t, func(w *world) {
			w.withLocks(spec{}, "a", "b")
			w.monitor(w.collectionDuringPause, time.Second, 2*time.Second)
			w.local.pauseLock("a", 30*time.Second)
			w.local.pauseLock("b", 2*time.Minute)
			w.runFor(time.Second)
			both := w.local.submit(request{kind: job, locks: locks, ahead: 600})
			w.staysWaiting(time.Minute, both)
			w.local.start(request{kind: job, locks: "a"})
			w.within(2*time.Minute, "the request starts", both.started)
		})
	}
}

// Jobs that each pause and resume their own lock do not starve a request for two such locks, although one of the locks almost
// always has a waiting pause.
func TestMultiLock_BesideJobsThatPauseTheirLock(t *testing.T) {
	t.Parallel()
	forKinds(t, boundKinds, func(w *world, kind requestKind) {
		w.withLocks(spec{}, "a", "b")
		for range 6 {
			w.submitPausingJob("a", 20*time.Second)
			w.submitPausingJob("b", 27*time.Second)
		}
		w.runFor(5 * time.Second)
		both := w.local.submit(request{kind: kind, locks: "a,b", ahead: 600})
		w.within(time.Minute, "the request starts", both.started)
	})
}

// submitPausingJob submits a Job that pauses its own lock when it starts, and resumes it just before it ends.
func (w *world) submitPausingJob(lock string, duration time.Duration) {
	r := w.local.submit(request{kind: job, locks: lock, duration: duration})
	var poll func()
	poll = func() {
		if !r.started() {
			w.after(100*time.Millisecond, nil, poll)
			return
		}
		pause := w.local.pauseLock(lock, 0)
		w.after(duration-200*time.Millisecond, nil, func() { must(w.local.delete("admin", pause)) })
	}
	poll()
}

// The random schedules keep every invariant, and every request ends, while a long pause meets requests that collect their locks.
func TestRandomSchedules_ReachCollectionDuringPause(t *testing.T) {
	t.Parallel()
	reached := map[string]int{}
	forSeeds(t, func(w *world) {
		g := newGenerator(w)
		g.used.Insert("multi-lock", "ahead", "maintenance")
		seen := map[string]bool{"gave up a partial hold": false, "left another queue": false, "queued for the paused lock": false}
		g.run(func() {
			locks := pick(w, []string{"b", "c"}, []string{"c", "b"})
			for _, lock := range locks {
				w.local.submit(request{kind: claim, locks: lock, mode: v1alpha1.Exclusive, duration: w.randomDuration(14 * time.Second)})
			}
			both := w.local.submit(request{kind: pick(w, boundKinds...), locks: "b,c", ahead: 600})
			w.after(w.randomDuration(5*time.Second), nil, func() { w.local.pauseLock(locks[0], 5*time.Minute) })
			w.local.createLock("unrelated", spec{})
			w.local.submit(request{kind: claim, locks: "unrelated", duration: 6 * time.Minute}) // the schedule must outlast the pause
			w.noteCollection(both, locks[0], locks[1], seen)
		})
		for what, wasSeen := range seen {
			reached[what] += boolToCount(wasSeen)
		}
	})
	checkReached(t, reached)
}

// noteCollection follows a request until a pause holds one of its locks and it queues there, and notes what it had to give up.
func (w *world) noteCollection(r *request, pausedName, otherName string, seen map[string]bool) {
	var hadHold, wasQueued bool
	var poll func()
	poll = func() {
		paused, other := w.local.lock(pausedName), w.local.lock(otherName)
		switch {
		case r.started() || r.ended():
			return
		case paused == nil || other == nil:
		case !isHeldByPause(paused):
			hadHold = r.hasPartialHold(other)
			wasQueued = r.isQueuedFor(other)
		case r.isQueuedFor(paused):
			seen["queued for the paused lock"] = true
			seen["gave up a partial hold"] = hadHold
			seen["left another queue"] = wasQueued
			return
		}
		w.after(200*time.Millisecond, nil, poll)
	}
	poll()
}
