package reconciler

import (
	"maps"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// requesters has the Jobs and claims that were read for a lock, by UID.
type requesters struct {
	Jobs   map[types.UID]*batchv1.Job
	Claims map[types.UID]*v1alpha1.LockClaim
	Pods   map[types.UID]podCheck // of the Jobs whose pods were checked, including deleted Jobs
}

func newRequesters() requesters {
	return requesters{Jobs: map[types.UID]*batchv1.Job{}, Claims: map[types.UID]*v1alpha1.LockClaim{}, Pods: map[types.UID]podCheck{}}
}

// clone returns a copy that shares the objects, but not the maps.
func (s requesters) clone() requesters {
	return requesters{Jobs: maps.Clone(s.Jobs), Claims: maps.Clone(s.Claims), Pods: maps.Clone(s.Pods)}
}

// requester returns the Job or claim behind a ref, or nil if none was read.
func (s requesters) requester(ref *v1alpha1.ObjectRef) objects.Requester {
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
func (s requesters) requestOf(ref *v1alpha1.ObjectRef, spec v1alpha1.DistLockSpec) protocol.Request {
	if r := s.requester(ref); r != nil {
		return r.Request(spec)
	}
	return protocol.Request{}
}

// attributions returns each claim's attribution, by owner.
func (s requesters) attributions() map[string]v1alpha1.Attribution {
	all := make(map[string]v1alpha1.Attribution, len(s.Claims))
	for uid, c := range s.Claims {
		all[protocol.ClaimOwner(uid)] = lockclaim.AttributionOf(c)
	}
	return all
}
