package simulation

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/workload"
)

// A waiting Helm hook fails before Helm's default timeout, and says how to wait longer. A hook that declares how long it waits
// is not affected, and neither is one that is running.
func TestHelmHook_DefaultTimeout(t *testing.T) {
	t.Parallel()
	simulate(t, 0, func(w *world) {
		withTwoLocks(w)
		running := w.local.start(request{kind: job, locks: "b", helmHook: true, duration: 8 * time.Minute})
		w.local.start(request{kind: claim, locks: "a", duration: 10 * time.Minute})
		hook := w.local.submit(request{kind: job, locks: "a", helmHook: true})
		withTimeout := w.local.submit(request{kind: job, locks: "a", helmHook: true, timeout: 3600})
		withIfHeld := w.local.submit(request{kind: job, locks: "a", helmHook: true})
		withIfHeld.editJob(func(j *batchv1.Job) { j.Annotations[v1alpha1.IfHeldAnnotation] = "Wait" })
		if w.runUntil(265*time.Second, hook.ended) {
			w.failf("the hook ended early with %q", hook.outcome)
		}
		w.within(15*time.Second, "the hook times out", func() bool { return hook.outcome == v1alpha1.ReasonWaitTimeout })
		message := workload.Decision(hook.storedJob()).Message
		if !strings.HasPrefix(message, "waited 4m30s") || !strings.Contains(message, "To wait longer, set the annotation "+v1alpha1.WaitTimeoutAnnotation) {
			w.failf("the message is %q", message)
		}
		for _, other := range []*request{running, withTimeout, withIfHeld} {
			w.within(10*time.Minute, other.name+" succeeds", func() bool { return other.outcome == succeeded })
		}
	})
}
