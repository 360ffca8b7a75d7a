package simulation

import (
	"testing"
)

// withOneReplica runs a script once, with a single replica, so that no second one makes up for its mistakes.
func withOneReplica(t *testing.T, script func(w *world)) {
	t.Helper()
	simulate(t, 0, func(w *world) {
		w.singleReplica = true
		script(w)
	})
}
