package reconciler

// This file runs at a hub, the cluster that hosts a lock for member clusters. Each member renews a Lease there, and is
// lost once that has expired. A new grant to a lost member would block the lock unused until that member returns. So its
// waiters are deferred, except for try-locks, and the grants that it has never confirmed are deleted. This file ends no
// other hold, because the member can still be working.

import (
	"context"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// +kubebuilder:rbac:groups=coordination.k8s.io,resources=leases,resourceNames=distlock-member,verbs=get

// checkMember reports whether a claim comes from a member whose Lease has expired, and caches the result in the
// tracker. Only progress depends on the result, so a Lease that can't be read counts as valid.
func checkMember(ctx context.Context, in *reader, t *tracker.Tracker, spec v1alpha1.DistLockSpec, c *v1alpha1.LockClaim) (lost bool) {
	if !lockclaim.IsFromMember(c) || !protocol.Allows(spec, in.key.Namespace, c.Namespace) {
		return false
	}
	lost, validFor := t.MemberStatus(c.Namespace)
	if validFor <= 0 {
		lost, validFor = readMemberStatus(ctx, in, c.Namespace)
		t.SetMemberStatus(c.Namespace, lost, validFor)
	}
	in.recheckAfter(validFor)
	return lost
}

// readMemberStatus reports whether a member's Lease has expired, and how long that result can be reused.
func readMemberStatus(ctx context.Context, in *reader, namespace string) (lost bool, validFor time.Duration) {
	left, known, err := memberLeaseLeft(ctx, in, namespace)
	if err != nil {
		log.FromContext(ctx).Error(err, "can't check whether a member cluster is lost", "member", namespace)
	}
	switch {
	case err != nil && !IsRejection(err):
		return false, staleRetryDelay // until then, the other replica may delete each grant of this one
	case left <= 0:
		return known, PollInterval
	}
	return false, min(left, time.Minute)
}

// memberLeaseLeft returns the time until a member's Lease expires, by this cluster's clock.
func memberLeaseLeft(ctx context.Context, in *reader, namespace string) (left time.Duration, known bool, err error) {
	now, err := in.server.Time(ctx)
	lease := &coordinationv1.Lease{}
	if err == nil {
		err = in.live.Get(ctx, types.NamespacedName{Namespace: namespace, Name: v1alpha1.MemberLease}, lease)
	}
	if err != nil || lease.Spec.RenewTime == nil || lease.Spec.LeaseDurationSeconds == nil {
		return 0, false, notfound.IgnoreObject(err)
	}
	renewed := lease.Spec.RenewTime.Time
	for _, write := range lease.ManagedFields { // stamped by this API server; the member's clock may be behind
		if write.Time != nil && write.Time.After(renewed) {
			renewed = write.Time.Time
		}
	}
	return renewed.Add(time.Duration(*lease.Spec.LeaseDurationSeconds) * time.Second).Sub(now), true, nil
}

// findUnusedGrants returns the granted claims that a lost member never acknowledged.
func (r *renewalReader) findUnusedGrants(ctx context.Context, in *reader, lock lockSnapshot, claims map[types.UID]*v1alpha1.LockClaim) (unused []expiredClaim) {
	for _, h := range lock.Lock.Status.Holders {
		if h.Ref == nil {
			continue
		}
		c := claims[h.Ref.UID]
		if c == nil || !lockclaim.IsUnusedGrant(c) {
			continue
		}
		if lost := checkMember(ctx, in, r.tracker, lock.Lock.Spec, c); lost {
			unused = append(unused, expiredClaim{c, "was granted but never used, and " + protocol.MemberLost})
		}
	}
	return unused
}
