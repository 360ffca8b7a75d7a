package simulation

import (
	"testing"
	"time"
)

// A skipped Job is not mistaken for one that is running without its lock.
func TestTryLock_SkippedJobIsNotReportedAsUngated(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Minute})
		w.local.submit(request{kind: job, locks: "a", skip: true})
		if w.runUntil(time.Second, func() bool { return len(w.local.lock("a").Status.Queue) > 0 }) {
			w.failf("the skipped Job was queued")
		}
	})
}

// Requests that the lock never grants do not keep a client from acquiring the free lock without waiting.
func TestTryLock_BesideUngrantableWaiters(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{Capacity: new(int32(1))}, "a")
		w.local.submit(request{kind: job, locks: "a", permits: 2})
		w.local.submit(request{kind: claim, locks: "a", guest: true})
		if w.runUntil(time.Minute, func() bool { return w.local.lock("a").Status.Waiting > 0 }) {
			w.failf("the lock shows clients a waiter that they must not pass")
		}
	})
}
