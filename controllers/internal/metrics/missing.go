package metrics

import (
	"maps"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"
)

var missingLockDesc = newDesc("missing_lock_waiters", "Jobs and LockClaims waiting for a lock that does not exist.", "namespace", "lock")

// maxMissingLocks bounds the series of distlock_missing_lock_waiters.
const maxMissingLocks = 1000

// SetMissingLock sets the number of waiters for a lock that does not exist. Zero removes the series.
func (m *Collector) SetMissingLock(lock types.NamespacedName, waiters int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.missingLocks, lock)
	if waiters > 0 && len(m.missingLocks) < maxMissingLocks {
		m.missingLocks[lock] = waiters
	}
}

func (m *Collector) collectMissingLocks(ch chan<- prometheus.Metric) {
	m.mu.Lock()
	locks := maps.Clone(m.missingLocks)
	m.mu.Unlock()
	for lock, waiters := range locks {
		ch <- prometheus.MustNewConstMetric(missingLockDesc, prometheus.GaugeValue, float64(waiters), lock.Namespace, lock.Name)
	}
}
