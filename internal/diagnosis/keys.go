package diagnosis

import (
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Keys are the notable keys of a parent, in the order of the snapshot.
type Keys struct {
	// Busy have a holder or a stored waiter.
	Busy []*Usage
	// Detached do not follow the parent.
	Detached []*Usage
}

// IsBusyKey reports whether a lock is a per-key lock that has a holder or a stored waiter.
func IsBusyKey(l *v1alpha1.DistLock) bool {
	return protocol.ParentRef(l) != nil && len(l.Status.Holders)+len(l.Status.Queue) > 0
}

// markKeys sets the Keys of each parent, if the snapshot has them.
func (s *Snapshot) markKeys(all Usages) {
	if !s.HasAllLocks && !s.HasKeys {
		return
	}
	for _, u := range all {
		if u.Lock != nil && u.Lock.Spec.PerKey {
			u.Keys = &Keys{}
		}
	}
	for _, l := range s.Locks {
		key := types.NamespacedName{Namespace: l.Namespace, Name: l.Name}
		switch parent := all[protocol.ParentKey(key)]; {
		case parent == nil || parent.Keys == nil:
		case IsBusyKey(l):
			parent.Keys.Busy = append(parent.Keys.Busy, all[key])
		case protocol.IsDetachedKey(l, parent.Lock):
			parent.Keys.Detached = append(parent.Keys.Detached, all[key])
		}
	}
}
