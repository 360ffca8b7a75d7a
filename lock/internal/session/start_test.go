package session

import (
	"errors"
	"testing"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// The heartbeat's lock can be deleted before the session starts. That must not crash the process.
func TestSession_HeartbeatDeletedBeforeStart(t *testing.T) {
	withSession(t, func(r *rig) {
		heartbeat := r.session.heartbeat
		heartbeat.View.ObserveMissing(heartbeat.View.Version())
		if _, err := start(r.t.Context(), r.backend, heartbeat); !errors.Is(err, lockerr.ErrLost) {
			r.t.Errorf("got %v, want %v", err, lockerr.ErrLost)
		}
	})
}
