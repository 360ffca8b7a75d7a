package tracker

// One version of a Job does not show what has happened to it during its hold, such as the loss of a pod, or for how
// long admission has rejected its updates. Each reconcile of the lock keeps such observations here for the next.
// Without them, the reconciler could misjudge for how long a holder has been stuck, or mistake one that has worked for
// one that has never started (rule: yield). The notes end with the hold.

import (
	"maps"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// HolderNotes is what this process has observed of the Job behind one hold. The times are on its own clock, and are
// zero if they do not apply.
type HolderNotes struct {
	// Since, Restarted and MayHaveWorked are as in workload.WatchedStart, but on the replica's clock.
	Since, Restarted time.Time
	MayHaveWorked    bool
	// PodsWithheld reports whether the Job had a pod with scheduling gates, or a parallelism of zero.
	PodsWithheld bool
	// Active is the Job's last status.active. MustMarkLostPod is true from when that fell until the Job records it.
	Active          int32
	MustMarkLostPod bool
	// Pods is what a live read showed at ReadAt, or nil.
	Pods   *protocol.StartingPods
	ReadAt time.Time
	// PodlessSince is when the Job was first seen without a pod, or was last touched.
	PodlessSince time.Time
	// RejectedSince is when admission began to reject the Job's updates.
	RejectedSince time.Time
	// MovedRun is the waiting run that this process has moved back because the Job yields.
	MovedRun types.UID
}

// Notes returns the notes about a hold, or the zero value.
func (t *Tracker) Notes(lock types.UID, h v1alpha1.Hold) HolderNotes {
	hold := t.lock(lock).holds[h.Owner]
	if hold.Token != h.FencingToken || hold.notes == nil {
		return HolderNotes{}
	}
	return *hold.notes
}

// SetNotes replaces the notes about a hold. It has no effect unless the last observed version of the lock has that hold.
func (t *Tracker) SetNotes(lock types.UID, h v1alpha1.Hold, notes HolderNotes) {
	if notes == t.Notes(lock, h) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	seen := t.locks[lock]
	hold, known := seen.holds[h.Owner]
	if !known || hold.Token != h.FencingToken {
		return
	}
	hold.notes = &notes
	seen.holds = maps.Clone(seen.holds) // readers don't hold the mutex
	seen.holds[h.Owner] = hold
	t.locks[lock] = seen
}
