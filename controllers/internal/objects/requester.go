package objects

import (
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Requester is the common interface of Jobs and LockClaims. Code that starts or stops one depends on its kind.
type Requester interface {
	// Request returns the request for a lock with this spec.
	Request(spec v1alpha1.DistLockSpec) protocol.Request
	// Locks returns the requested locks.
	Locks() []types.NamespacedName
	// AwaitsStart reports whether the requester is waiting and can be started.
	AwaitsStart() bool
}

// NewRequester returns an empty Requester of the given kind, and its underlying object to pass to Get.
func NewRequester(kind protocol.Kind) (Requester, client.Object) {
	if kind == protocol.KindJob {
		job := &batchv1.Job{}
		return Job{job}, job
	}
	claim := &v1alpha1.LockClaim{}
	return Claim{claim}, claim
}

// Job is the Requester for a Job.
type Job struct{ *batchv1.Job }

// Request implements Requester.
func (j Job) Request(spec v1alpha1.DistLockSpec) protocol.Request {
	return protocol.JobRequest(spec, j)
}

// Locks implements Requester.
func (j Job) Locks() []types.NamespacedName { return LocksOf(j) }

// AwaitsStart implements Requester.
func (j Job) AwaitsStart() bool {
	return workload.StateOf(j.Job).Pods == protocol.StoppedUntilResumed
}

// Claim is the Requester for a LockClaim.
type Claim struct{ *v1alpha1.LockClaim }

// Request implements Requester.
func (c Claim) Request(spec v1alpha1.DistLockSpec) protocol.Request {
	return protocol.ClaimRequest(spec, c.LockClaim)
}

// Locks implements Requester.
func (c Claim) Locks() []types.NamespacedName { return LocksOfClaim(c.LockClaim) }

// AwaitsStart implements Requester.
func (c Claim) AwaitsStart() bool { return lockclaim.IsWaiting(c.LockClaim) }
