package tracker

// The leader diagnoses after each decision what a lock is waiting for, its blocker. This file remembers how long that
// has been the same, so that a stuck lock can be told from a busy one. Only reports depend on it.

import (
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// blockerState describes what blocks the head of the queue.
type blockerState struct {
	name        string
	first       time.Time
	why         string
	explainedAt time.Time // when why was computed
}

// ObserveBlocker returns the age of a blocker, its cached explanation, and the age of the explanation. An empty name
// means no blocker.
func (t *Tracker) ObserveBlocker(lock types.UID, name string) (lasted time.Duration, why string, known time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	seen := t.locks[lock]
	if seen.blocker.name != name {
		seen.blocker = blockerState{name: name, first: t.clock.Now()}
		t.locks[lock] = seen
	}
	if name == "" {
		return 0, "", 0
	}
	return t.clock.Since(seen.blocker.first), seen.blocker.why, t.clock.Since(seen.blocker.explainedAt)
}

// ExplainBlocker caches the explanation of the current blocker.
func (t *Tracker) ExplainBlocker(lock types.UID, why string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	seen := t.locks[lock]
	seen.blocker.why = why
	seen.blocker.explainedAt = t.clock.Now()
	t.locks[lock] = seen
}
