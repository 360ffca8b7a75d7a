package reconciler

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/report"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// snapshot is the input of one decision, and what the writers need to apply it. Its Jobs and claims are read before the
// lock is written.
type snapshot struct {
	lockSnapshot
	requesters
	Observed protocol.Observed
	Hub      hubSnapshot
	// RecheckAfter is the delay until a change that no watch reports, such as a deadline. Zero means none.
	RecheckAfter time.Duration

	SessionPods      map[types.UID]*v1alpha1.ObjectRef // see holdsSnapshot
	Yielding         map[string]string                 // why each yielding Job does so, by owner
	HolderNotStarted bool                              // a holder has blocked waiters for too long without starting

	HasUnread   bool // some waiters may be missing from Observed.Requests
	BadRequests []report.BadRequest
	MultiLocks  map[types.UID]MultiLock // the multi-lock requests that can advance
	InHub       map[types.UID]string    // the hub lock that a multi-lock request names, if any

	Pause          *v1alpha1.LockClaim   // the claim that pauses the lock, if any
	ClaimsToDelete []*v1alpha1.LockClaim // ended pauses, and claims that their clients should have deleted
	ClaimsExpired  []expiredClaim
	StartupsEnded  []endedStartup
}

func newSnapshot(key types.NamespacedName) snapshot {
	return snapshot{
		lockSnapshot: lockSnapshot{Key: key}, requesters: newRequesters(),
		Yielding: map[string]string{}, MultiLocks: map[types.UID]MultiLock{}, InHub: map[types.UID]string{},
	}
}

func (s *snapshot) recheckAfter(delays ...time.Duration) {
	s.RecheckAfter = protocol.Soonest(append(delays, s.RecheckAfter)...)
}
