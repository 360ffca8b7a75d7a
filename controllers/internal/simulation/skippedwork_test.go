package simulation

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/workload"
)

// A Job whose work is already done completes, so that a pipeline continues.
func TestRunOnce_SkippedJobCompletes(t *testing.T) {
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{Remember: 1}, "a")
		w.local.complete(request{kind: job, locks: "a", once: "work"})
		skipped := w.local.submit(request{kind: job, locks: "a", once: "work"})
		w.within(10*time.Second, "the Job completes", func() bool { return workload.HasCondition(skipped.storedJob(), batchv1.JobComplete) })
	})
}

// A deleted claim has done its work only if it was granted the lock and then marked as done.
func TestVanishingClaim_WorkIsNotRecorded(t *testing.T) {
	t.Run("not marked", func(t *testing.T) {
		withOneReplica(t, func(w *world) {
			w.withLocks(spec{Remember: 1}, "a")
			aborting := w.local.start(request{kind: claim, locks: "a", once: "work", duration: time.Hour})
			w.end(aborting.runs[0])
			aborting.withdraw()
			w.local.start(request{kind: claim, locks: "a", once: "work"})
		})
	})
	t.Run("not granted", func(t *testing.T) {
		withOneReplica(t, func(w *world) {
			w.withLocks(spec{Remember: 1}, "a")
			holder := w.local.start(request{kind: program, locks: "a", duration: 5 * time.Second})
			waiter := w.local.queue(request{kind: claim, locks: "a", once: "work"})
			w.pause(w.local.replicas[0].process, 10*time.Second)
			w.within(10*time.Second, "the client hands the lock over", holder.ended)
			marked := clone(latest(w.local, waiter.object))
			marked.SetAnnotations(map[string]string{v1alpha1.DoneAnnotation: "true"})
			must(w.local.update("user", marked, false))
			waiter.withdraw()
			w.local.start(request{kind: claim, locks: "a", once: "work"})
		})
	})
}
