package metrics

import (
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/fair"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Per-key locks beyond either limit are reported under their parent's name.
const (
	maxNamedKeysPerParent = 100
	maxNamedKeys          = 1000
)

// counters are the counters of one value of the lock label.
type counters struct {
	grants, releases, expiries uint64
	revocations                [byAdmin + 1]uint64
	givenUp                    map[string]uint64 // by reason; copied on write
}

// series is one value of the lock label. It lasts while any lock is reported under it, so a parent's
// counters do not decrease when its keys are deleted.
type series struct {
	counters
	label      types.NamespacedName
	locks      int
	overflowed bool // new keys are aggregated from now on, or every deletion would start a new series
}

// seriesIndex assigns locks to series.
type seriesIndex struct {
	byLabel      map[types.NamespacedName]*series
	namedKeys    map[types.NamespacedName]int // by parent
	allNamedKeys int
}

// assign returns a new lock's series, and whether the lock is a key with a series of its own.
func (x *seriesIndex) assign(l *v1alpha1.DistLock) (s *series, namedKey bool) {
	label := types.NamespacedName{Namespace: l.Namespace, Name: l.Name}
	parent, isKey := protocol.ParentKey(label), protocol.ParentRef(l) != nil
	overflowed := x.byLabel[parent] != nil && x.byLabel[parent].overflowed
	namedKey = isKey && !overflowed && x.namedKeys[parent] < maxNamedKeysPerParent && x.allNamedKeys < maxNamedKeys
	if namedKey {
		x.namedKeys[parent]++
		x.allNamedKeys++
	} else if isKey {
		label = parent
	}
	s = x.byLabel[label]
	if s == nil {
		s = &series{label: label}
		x.byLabel[label] = s
	}
	s.locks++
	if isKey && !namedKey {
		s.overflowed = true
	}
	return s, namedKey
}

// unassign undoes assign.
func (x *seriesIndex) unassign(s *series, namedKey bool) {
	s.locks--
	if s.locks == 0 {
		delete(x.byLabel, s.label)
	}
	if namedKey {
		x.allNamedKeys--
		fair.Decrement(x.namedKeys, protocol.ParentKey(s.label))
	}
}
