package reconciler

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// snapshot is the input of one decision. Its Jobs and claims are read before the lock is written.
type snapshot struct {
	lockSnapshot
	Observed protocol.Observed
	// HasUnread reports whether some waiters may be missing from Observed.Requests.
	HasUnread bool
	// RecheckAfter is the delay until a change that no watch reports, such as a deadline. Zero means none.
	RecheckAfter time.Duration

	jobsSnapshot
	claimsSnapshot
	multiLockSnapshot
	Pause *v1alpha1.LockClaim // the claim that pauses the lock, if any
	Hub   hubSnapshot
}

func newSnapshot(key types.NamespacedName) snapshot {
	return snapshot{lockSnapshot: lockSnapshot{Key: key}, jobsSnapshot: newJobsSnapshot(), claimsSnapshot: newClaimsSnapshot(), multiLockSnapshot: newMultiLockSnapshot()}
}

func (s *snapshot) recheckAfter(delays ...time.Duration) {
	s.RecheckAfter = protocol.Soonest(append(delays, s.RecheckAfter)...)
}

// requester returns the Job or claim behind a ref, or nil if none was read.
func (s *snapshot) requester(ref *v1alpha1.ObjectRef) objects.Requester {
	switch {
	case ref == nil:
	case s.Jobs[ref.UID] != nil:
		return objects.Job{Job: s.Jobs[ref.UID]}
	case s.Claims[ref.UID] != nil:
		return objects.Claim{LockClaim: s.Claims[ref.UID]}
	}
	return nil
}

// requestOf returns the request of the Job or claim behind a ref, or the zero value.
func (s *snapshot) requestOf(ref *v1alpha1.ObjectRef) protocol.Request {
	if r := s.requester(ref); r != nil {
		return r.Request(s.Lock.Spec)
	}
	return protocol.Request{}
}
