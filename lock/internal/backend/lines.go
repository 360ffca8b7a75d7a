package backend

import (
	"time"

	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/admission"
)

// Line returns the client's waiting requests for a lock, or for several locks separated by commas.
func (b *Backend) Line(requested string) *admission.Line {
	b.mu.Lock()
	defer b.mu.Unlock()
	if known, ok := b.lines.Get(requested); ok {
		return known.(*admission.Line)
	}
	line := admission.NewLine(func() admission.Load { return b.loadOf(requested) }, protocol.IsMultiLock(requested))
	b.lines.Add(requested, line)
	return line
}

// loadOf returns the load of the requested lock that has the most waiters.
func (b *Backend) loadOf(requested string) (load admission.Load) {
	for _, name := range protocol.LockNames(requested) {
		v := b.View(name)
		lock := v.Latest()
		if lock == nil {
			continue
		}
		_, waiting := protocol.PositionIn(lock.Status, "")
		if waiting < load.Waiting {
			continue
		}
		load = admission.Load{Waiting: waiting, Rivals: v.Rivals(), Pace: v.Pace(), Outdated: v.Confirmed(admission.SlowPace/2) == nil}
		stall := v.LastStall()
		load.Stalled = stall.Seen
		load.UsualPace = stall.UsualHold / time.Duration(max(ptr.Deref(lock.Spec.Permits(), 1), 1))
		for _, w := range lock.Status.Queue {
			if w.Ref != nil && w.Ref.APIVersion == v1alpha1.SeveralLocks {
				load.MultiLockWaits = true
			}
			if w.Client != b.ID {
				load.Others++
			}
		}
	}
	return load
}
