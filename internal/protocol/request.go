package protocol

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// JobRequest returns what a Job requests of a lock with this spec.
func JobRequest(spec v1alpha1.DistLockSpec, job metav1.Object) Request {
	w, invalid := JobWaiter(spec, job)
	return Request{
		Waiter: w, Invalid: invalid, Since: JobSince(job), Ahead: JobAhead(job), Once: JobWork(job),
		MultiLock: IsMultiLock(job.GetAnnotations()[v1alpha1.LockAnnotation]), Skips: JobTimeout(job) == 0, RevokedToken: JobRevokedToken(job),
		InheritedOrder: JobInheritedOrder(job),
	}
}

// ClaimRequest returns what a LockClaim requests of a lock with this spec.
func ClaimRequest(spec v1alpha1.DistLockSpec, c *v1alpha1.LockClaim) Request {
	return Request{
		Waiter: ClaimWaiter(spec, c), Since: c.CreationTimestamp.Time, Ahead: ClaimAhead(c), Once: c.Spec.Once,
		MultiLock: IsMultiLock(c.Spec.LockName), Skips: ClaimTimeout(c) == 0, RevokedToken: c.Status.RevokedToken,
		FromMember: IsFromMember(c),
	}
}
