package simulation

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/controllers/internal/events"
)

// A Job gets one event for each of its missing locks, however often they are reconciled.
func TestEvents_SeveralMissingLocks(t *testing.T) {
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
