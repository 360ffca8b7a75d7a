package simulation

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// checkStopsAreJustified reports a Job that was suspended, or a claim that lost its grant, while it held all its locks
// and none of those holds was revoked. It assumes that only the controller suspends Jobs.
func (c *cluster) checkStopsAreJustified() {
	locks := map[string]*v1alpha1.DistLock{}
	wasAllowedToWork := map[types.UID]bool{}
	for _, v := range c.history {
		var names string
		var mayWork bool
		switch o := v.Object.(type) {
		case *v1alpha1.DistLock:
			locks[o.Name] = o
			if v.Deleted {
				delete(locks, o.Name)
			}
			continue
		case *batchv1.Job:
			names = o.Annotations[v1alpha1.LockAnnotation]
			mayWork = !workload.StateOf(o).Suspended
		case *v1alpha1.LockClaim:
			names = o.Spec.LockName
			mayWork = lockclaim.IsGranted(o)
		default:
			continue
		}
		uid := v.Object.GetUID()
		lacksHold := func(name string) bool { return !hasActiveHold(locks[name], uid) }
		isStopped := wasAllowedToWork[uid] && !mayWork
		if isStopped && !slices.ContainsFunc(protocol.LockNames(names), lacksHold) {
			c.world.failf("revocation: %s is stopped in version %s, although its hold was not revoked", v.Object.GetName(), v.Object.GetResourceVersion())
		}
		wasAllowedToWork[uid] = mayWork
	}
}

// hasActiveHold reports whether a Job or claim has a hold that was not revoked. The lock may be nil.
func hasActiveHold(l *v1alpha1.DistLock, holder types.UID) bool {
	return l != nil && slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool {
		return h.Ref != nil && h.Ref.UID == holder && h.RevokeTime == nil
	})
}
