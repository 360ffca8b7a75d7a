package protocol

// The controller appends new waiters to the stored queue in a lock's status, and those writes compete with the holders'
// releases. Each replica passes the versions that it sees to Turnover.Observe, so that Decide can postpone an append
// while the lock is changing hands quickly. Lull and Batch use the same record. It decides only when a write is sent.

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

const (
	// minQueueWhileDeferring is how many stored waiters keep the handovers going until the controller has appended more.
	minQueueWhileDeferring = 2
	// maxAppendDelay bounds the time for which a waiter is left out of the stored queue. With the write, that stays
	// below half a second, which is within the resolution of the order.
	maxAppendDelay = 400 * time.Millisecond
)

// Turnover is an observer's record of how quickly a lock is changing hands. The zero value means slowly.
type Turnover struct {
	token int64
	tail  string // the last owner in the stored queue

	lastGrant, grantBefore, lastAppend time.Time
	lastQueuedGrant                    time.Time // to a claim or Job, and so not a direct acquisition
}

// Observe returns the record after another version of the lock. now must be from the clock that Decide gets.
func (t Turnover) Observe(status v1alpha1.DistLockStatus, now time.Time) Turnover {
	if status.FencingToken > t.token {
		if t.token != 0 {
			t.grantBefore = t.lastGrant
			t.lastGrant = now
		}
		if h, holds := (State{Status: status}).Hold(status.LastGranted); holds && h.Ref != nil && h.Ref.Kind != "Pod" {
			t.lastQueuedGrant = now
		}
		t.token = status.FencingToken
	}
	if n := len(status.Queue); n > 0 && status.Queue[n-1].Owner != t.tail {
		t.tail = status.Queue[n-1].Owner
		t.lastAppend = now
	}
	return t
}

// appendDelay returns how much longer the controller may wait before it appends to a valid stored queue, or zero.
//
// A write for each arrival would tend to collide with the holder's release, and delay the handover. So while the lock is
// changing hands quickly, a short queue is refilled only when a handover has left one waiter, which is just after a release.
func (t Turnover) appendDelay(stored, waiting int, limits Limits, now time.Time) time.Duration {
	if stored < minQueueWhileDeferring || waiting > limits.WithDefaults().StoredQueue {
		return 0
	}
	elapsed := max(now.Sub(t.grantBefore), now.Sub(t.lastAppend), 0)
	return max(maxAppendDelay-elapsed, 0)
}
