package protocol

import (
	"cmp"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Limits bounds the size of a decision. A zero field selects its default. Only the simulation sets any, so that small
// workloads cross the limits.
type Limits struct {
	// Holders is the maximum number of concurrent holds.
	Holders int
	// StoredQueue is the maximum number of waiters in status.queue.
	StoredQueue int
	// MultiLock is the number of waiting multi-lock requests that one decision always considers. Beyond
	// them, it considers the first one that can acquire its locks.
	MultiLock int
	// BatchHolders is the number of holds from which the controller batches a lock's handovers.
	BatchHolders int
	// BatchTimePerHolder is how long such a lock collects handovers for each of its holds.
	BatchTimePerHolder time.Duration
}

// WithDefaults returns the limits that apply.
func (l Limits) WithDefaults() Limits {
	return Limits{
		Holders:            cmp.Or(l.Holders, v1alpha1.MaxHolders),
		StoredQueue:        cmp.Or(l.StoredQueue, v1alpha1.MaxQueue),
		MultiLock:          cmp.Or(l.MultiLock, 64),
		BatchHolders:       cmp.Or(l.BatchHolders, 32),
		BatchTimePerHolder: cmp.Or(l.BatchTimePerHolder, 10*time.Millisecond),
	}
}

// MinStoredQueue returns the length below which the controller refills the stored queue. Clients need that queue for
// handovers during a controller outage, but refilling it after each one would double the number of writes.
func (l Limits) MinStoredQueue() int { return l.WithDefaults().StoredQueue / 2 }
