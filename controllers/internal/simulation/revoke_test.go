package simulation

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

func TestMaxHoldPolicyFailEndsAHungJob(t *testing.T) {
	for _, locks := range []string{"a", "a,b"} {
		scenario(t, func(w *world) {
			w.withLocks(spec{MaxHoldSeconds: new(int32(15)), MaxHoldPolicy: v1alpha1.MaxHoldFail}, "a")
			w.withLocks(spec{}, "b")
			hung := w.local.start(request{kind: job, locks: locks, duration: time.Hour})
			w.within(time.Minute, "the next Job starts", w.local.submit(request{kind: job, locks: "a"}).started)
			if hung.outcome != v1alpha1.ReasonMaxHoldExceeded || len(hung.runs) != 1 {
				w.failf("the Job ended with %q after %d runs", hung.outcome, len(hung.runs))
			}
		})
	}
}

func TestAJobThatIsAlreadyBeingRequeuedCanStillBeFailed(t *testing.T) {
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		hung := w.local.start(request{kind: job, locks: "a", duration: time.Hour})
		w.local.revoke("a")
		w.runFor(20 * time.Millisecond)
		w.local.crashControllers()
		w.runFor(time.Minute)
		w.local.failJobs("a")
		w.startControllers()
		w.within(time.Minute, "the Job fails", func() bool { return hung.outcome == v1alpha1.ReasonRevoked })
	})
}
