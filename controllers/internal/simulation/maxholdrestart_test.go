package simulation

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A new replica neither forgets how long a Job has held its lock, nor revokes a hold whose beginning is unknown.
func TestRestart_MaxHoldWithoutStoredTime(t *testing.T) {
	t.Run("Job", func(t *testing.T) {
		withOneReplica(t, func(w *world) {
			w.withLocks(spec{MaxHoldSeconds: new(int32(100)), MaxHoldPolicy: v1alpha1.MaxHoldRequeue}, "a")
			holder := w.local.start(request{kind: job, locks: "a", duration: time.Hour})
			w.local.crashControllers()
			w.runFor(80 * time.Second)
			w.local.startControllers()
			w.within(30*time.Second, "the Job is revoked", holder.wasRevoked)
		})
	})
	t.Run("program", func(t *testing.T) {
		withOneReplica(t, func(w *world) {
			w.local.createLock("a", spec{MaxHoldSeconds: new(int32(100))})
			holder := w.local.start(request{kind: program, locks: "a", duration: 30 * time.Second})
			w.startControllers()
			w.within(time.Minute, "the program succeeds", func() bool { return holder.outcome == succeeded })
		})
	})
}
