package simulation

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/reconciler"
)

// A Job gets one event for each of its missing locks, however often they are reconciled.
func TestEvents_SeveralMissingLocks(t *testing.T) {
	t.Parallel()
	scenario(t, func(w *world) {
		w.withLocks(spec{}, "a")
		user := w.local.observe()
		w.local.submit(request{kind: job, locks: "a,b,c", timeout: 120})
		for range 3 {
			w.local.complete(request{kind: job, locks: "a"})
			w.runFor(20 * time.Second)
		}
		var notes []string
		for _, e := range user.events {
			if e.Reason == events.LockNotFound {
				notes = append(notes, e.Message)
			}
		}
		if len(notes) != 2 || notes[0] == notes[1] {
			w.failf("%d events for two missing locks: %q", len(notes), notes)
		}
	})
}

// A Job without a CronJob runs under the controller's real event recorder, which can't record an event without an object.
func TestJob_RunsWithRealRecorder(t *testing.T) {
	t.Parallel()
	withOneReplica(t, func(w *world) {
		w.withLocks(spec{}, "a")
		scheme := runtime.NewScheme()
		builder := runtime.NewSchemeBuilder(batchv1.AddToScheme, v1alpha1.AddToScheme)
		if err := builder.AddToScheme(scheme); err != nil {
			w.failf("%v", err)
		}
		recorder := events.NewRecorder(nil, scheme, offsetClock(0))
		w.local.reconfigure(func(o *reconciler.Options) { o.Cluster.Events = recorder })
		work := w.local.start(request{kind: job, locks: "a"})
		w.within(time.Minute, "the Job succeeds", func() bool { return work.outcome == succeeded })
	})
}
