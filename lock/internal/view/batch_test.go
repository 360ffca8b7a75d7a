package view

import (
	"context"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A caller can leave after its batch was taken. It has been told that nothing was stored, so nobody would release its grant.
func TestBatch_EndedChangeIsNotApplied(t *testing.T) {
	grant := Change{Kind: Grant, Apply: func(_ *v1alpha1.DistLock, s protocol.State) (protocol.State, error) { return s, nil }}
	left := &submission{Change: grant, done: make(chan struct{})}
	stays := &submission{Change: grant}
	left.end(context.Canceled)
	_, written := new(batcher).apply([]*submission{left, stays}, version("10", "a", 7, time.Now()))
	if len(written) != 1 || written[0] != stays {
		t.Errorf("%d changes are written, want only that of the remaining caller", len(written))
	}
}
