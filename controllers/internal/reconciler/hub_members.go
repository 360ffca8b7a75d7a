package reconciler

import (
	"context"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/metrics"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// +kubebuilder:rbac:groups=coordination.k8s.io,resources=leases,resourceNames=distlock-member,verbs=get

// isFromLostMember reports whether a claim comes from a member whose Lease has expired. Only
// progress depends on the result, so a Lease that can't be read counts as valid.
func (l *loader) isFromLostMember(ctx context.Context, c *v1alpha1.LockClaim) bool {
	if !protocol.IsFromMember(c) || !protocol.Allows(l.Lock.Spec, l.Key.Namespace, c.Namespace) {
		return false
	}
	status := memberStatus{namespace: c.Namespace}
	status.lost, status.validFor = l.tracker.MemberStatus(c.Namespace)
	if status.validFor <= 0 {
		status = l.checkMember(ctx, c.Namespace)
		l.learned.members = append(l.learned.members, status)
	}
	l.recheckAfter(status.validFor)
	return status.lost
}

// memberStatus is the result of checking a member's Lease, and how long the result can be reused.
type memberStatus struct {
	namespace string
	lost      bool
	validFor  time.Duration
}

func (l *loader) checkMember(ctx context.Context, namespace string) memberStatus {
	left, known := l.memberLeaseLeft(ctx, namespace)
	if left <= 0 {
		return memberStatus{namespace: namespace, lost: known, validFor: PollInterval}
	}
	return memberStatus{namespace: namespace, validFor: min(left, time.Minute)}
}

// memberLeaseLeft returns the time until a member's Lease expires, by this cluster's clock.
func (l *loader) memberLeaseLeft(ctx context.Context, namespace string) (left time.Duration, known bool) {
	now, err := l.server.Time(ctx)
	lease := &coordinationv1.Lease{}
	if err == nil {
		err = l.live.Get(ctx, types.NamespacedName{Namespace: namespace, Name: v1alpha1.MemberLease}, lease)
	}
	if client.IgnoreNotFound(err) != nil {
		log.FromContext(ctx).Error(err, "can't check whether a member cluster is lost", "member", namespace)
	}
	if err != nil || lease.Spec.RenewTime == nil || lease.Spec.LeaseDurationSeconds == nil {
		return 0, false
	}
	renewed := lease.Spec.RenewTime.Time
	for _, write := range lease.ManagedFields { // stamped by this API server; the member's clock may be behind
		if write.Time != nil && write.Time.After(renewed) {
			renewed = write.Time.Time
		}
	}
	return renewed.Add(time.Duration(*lease.Spec.LeaseDurationSeconds) * time.Second).Sub(now), true
}

// findUnusedGrants marks for deletion each granted claim that a lost member never acknowledged.
func (l *loader) findUnusedGrants(ctx context.Context) {
	for _, h := range l.Lock.Status.Holders {
		if h.Ref == nil {
			continue
		}
		if c := l.Claims[h.Ref.UID]; c != nil && protocol.IsUnusedGrant(c) && l.isFromLostMember(ctx, c) {
			l.ClaimsExpired = append(l.ClaimsExpired, expiredClaim{c, metrics.ByFault, "was granted but never used, and " + protocol.MemberLost})
		}
		l.flush()
	}
}
