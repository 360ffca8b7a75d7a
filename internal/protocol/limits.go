package protocol

import (
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Limits bounds the size of a decision. Only the simulation changes it, so that small workloads
// cross the limits.
var Limits = struct {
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
}{Holders: v1alpha1.MaxHolders, StoredQueue: v1alpha1.MaxQueue, MultiLock: 64, BatchHolders: 32, BatchTimePerHolder: 10 * time.Millisecond}
