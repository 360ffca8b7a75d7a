package overload

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// Callers that cancel are held back even if earlier waits have ended together. All that outlast them join the queue.
func TestLine_LearnsAfterSimultaneousGrants(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		l := NewLine(func() Load { return Load{Pace: 100 * ms, Waiting: 20, Others: 16} }, false)
		granted := []*Ticket{l.Join(time.Time{}, 0, false), l.Join(time.Time{}, 0, false)}
		<-time.After(100 * ms)
		for _, ticket := range granted {
			ticket.Leave()
		}
		cancelAfter(l, 10, 100*ms, 2*time.Second)
		older, newer := l.Join(time.Time{}, 0, false), l.Join(time.Time{}, 0, false)
		if hasQueued(older) || hasQueued(newer) {
			t.Error("a request that will be canceled has joined the queue")
		}
		<-time.After(2500 * ms)
		l.Review(false)
		if !hasQueued(older) || !hasQueued(newer) {
			t.Error("a patient request is still held back")
		}
	})
}

// After an overload, a multi-lock request does not rest until its timeout while its locks are free.
func TestLine_FreeLocksEndRest(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		l := NewLine(func() Load { return Load{Rivals: manyRivals} }, true)
		timedOut := l.Join(deadlineAfter(time.Second), 0, false)
		<-time.After(time.Second)
		timedOut.Leave()
		ticket := l.Join(deadlineAfter(time.Second), 0, false)
		if hasQueued(ticket) {
			t.Fatal("the client does not rest")
		}
		l.Review(true)
		if !hasQueued(ticket) {
			t.Error("the request is still held back")
		}
	})
}

// A flood stays in the client when it stalls a busy lock, so that the holders can renew.
func TestLine_ShareOutlastsStall(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		load := busyLoad
		l := NewLine(func() Load { return load }, false)
		for range 100 {
			l.Join(time.Time{}, 0, true)
		}
		share := l.model.queued
		load.Pace = time.Second
		l.Review(false)
		if l.model.queued != share {
			t.Errorf("%d requests have joined the queue, want %d", l.model.queued, share)
		}
	})
}

// All patient requests for a slow Shared lock join its queue, so that those of other clients do not pass them.
func TestLine_SlowLockHasNoShare(t *testing.T) {
	slow := Load{Pace: time.Second, Batch: 16, MaxHolders: 16, Rivals: 7, Waiting: 100}
	for name, c := range map[string]struct {
		earlier Load
		timeout time.Duration // of two earlier requests
	}{
		"behind patient requests":  {earlier: slow},
		"behind hopeless requests": {earlier: slow, timeout: 5 * time.Second},
		"after it was busy":        {earlier: busyLoad},
	} {
		virtualtime.Run(t, func(t *testing.T) {
			load := c.earlier
			l := NewLine(func() Load { return load }, false)
			for range 2 {
				l.Join(deadlineAfter(c.timeout), 0, true)
			}
			<-time.After(time.Second)
			load = slow
			for i := range 20 {
				if !hasQueued(l.Join(time.Time{}, 0, true)) {
					t.Fatalf("%s: request %d is held back", name, i)
				}
			}
		})
	}
}

// Successive requests for one key that is never created do not hold up another key.
func TestNewKeys_StuckKeyCountsOnce(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		g := NewNewKeys()
		for range initialCreations {
			g.Join("stuck", time.Time{}).Queued()
		}
		select {
		case <-g.Join("other", time.Time{}).MayQueue():
		default:
			t.Error("the other key is held back")
		}
	})
}
