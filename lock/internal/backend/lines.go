package backend

import (
	"time"

	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/overload"
)

// This file connects package overload, which knows nothing of locks or views, to what the client has observed. A Line calls
// loadOf whenever it decides which requests may queue. That uses only cached versions, because the Line holds its mutex
// meanwhile.

// Line returns the client's waiting requests for a lock, or for several locks separated by commas.
func (b *Backend) Line(requested string) *overload.Line {
	return cached(b, b.lines, requested, func() *overload.Line {
		return overload.NewLine(func() overload.Load { return b.loadOf(requested) }, protocol.IsMultiLock(requested))
	})
}

// NewKeys returns the client's requests for the keys of a parent that do not exist yet.
func (b *Backend) NewKeys(parent string) *overload.NewKeys {
	return cached(b, b.newKeys, parent, overload.NewNewKeys)
}

// loadOf returns the load of the requested lock that has the most waiters.
func (b *Backend) loadOf(requested string) (load overload.Load) {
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
		load = overload.Load{Waiting: waiting, Rivals: v.Rivals(), Pace: v.Pace(), Unconfirmed: v.Confirmed(overload.SlowPace/2) == nil}
		load.OwnFraction = v.OwnFraction()
		load.MaxHolders = protocol.State{Spec: lock.Spec}.FreePermits()
		if v.PrefersClaims() {
			load.Batch = len(lock.Status.Holders)
			load.Unconfirmed = v.Confirmed(max(time.Second, v.MinPollInterval())) == nil // its writes are that far apart
		}
		if waiting == 0 && v.PrefersClaims() {
			load.Room = protocol.State{Spec: lock.Spec, Status: lock.Status}.FreePermits()
		}
		long := v.LastLongHold()
		load.LongHold = long.Seen
		load.UsualPace = long.UsualHold / time.Duration(max(ptr.Deref(lock.Spec.Permits(), 1), 1))
		load.Exclusive = len(lock.Status.Holders) > 0 && lock.Status.Holders[0].Mode == v1alpha1.Exclusive
		for _, w := range lock.Status.Queue {
			load.Exclusive = load.Exclusive || w.Mode == v1alpha1.Exclusive
			if protocol.DecodeRef(w.Ref).MultiLock {
				load.MultiLockWaits = true
			}
			if w.Client != b.ID {
				load.Others++
			}
		}
		load.Own = len(lock.Status.Queue) - load.Others
	}
	return load
}
