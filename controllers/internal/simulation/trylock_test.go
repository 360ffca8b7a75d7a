package simulation

import (
	"testing"
	"time"
)

// A skipped Job is not mistaken for one that is running without its lock.
func TestTryLock_SkippedJobIsNotReportedAsUngated(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		w.local.start(request{kind: claim, locks: "a", duration: time.Minute})
		w.local.submit(request{kind: job, locks: "a", skip: true})
		if w.runUntil(time.Second, func() bool { return len(w.local.lock("a").Status.Queue) > 0 }) {
			w.failf("the skipped Job was queued")
		}
	})
}
