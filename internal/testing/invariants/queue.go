package invariants

import (
	"slices"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// overtakes checks the rule order for a new hold against the stored queue. Nobody may
// overtake somebody who was in front in the stored queue and still waits. Somebody who asks
// directly, without a claim or a Job, must come after all of them. Others may have come
// before the queue was stored. A new hold that is already revoked is no grant.
func (w *world) overtakes(l, before *v1alpha1.DistLock, h v1alpha1.Hold) {
	if before == nil || h.RevokeTime != nil {
		return
	}
	ahead := before.Status.Queue
	if i := placeOf(ahead, h.Owner); i >= 0 {
		ahead = ahead[:i]
	} else if h.Ref != nil && h.Ref.Kind != "Pod" {
		return
	}
	for _, first := range ahead {
		impossible := l.Spec.Permits() != nil && first.Mode == v1alpha1.Shared && first.Permits > *l.Spec.Permits()
		if !impossible && placeOf(l.Status.Queue, first.Owner) >= 0 {
			w.breaks("order", "%s was granted to %s past %s, which stood before it in the queue", l.Name, h.Owner, first.Owner)
		}
	}
}

func placeOf(queue []v1alpha1.Waiter, owner string) int {
	return slices.IndexFunc(queue, func(w v1alpha1.Waiter) bool { return w.Owner == owner })
}
