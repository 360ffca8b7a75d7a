package history

// A pause delays every waiter from its creation, even if it ends before the holders have finished. Such a pause has its own
// list, because readers take every entry of the turns for a hold.

import (
	"context"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// maxPauses limits LockHistory.Pauses, and the unwritten pauses of a lock.
const maxPauses = 16

// OnClaims returns the handler for LockClaim events. It enqueues nothing.
func (r *Recorder) OnClaims() handler.EventHandler {
	return handler.Funcs{
		DeleteFunc: func(ctx context.Context, e event.DeleteEvent, _ workqueue.TypedRateLimitingInterface[reconcile.Request]) {
			last := e.Object.(*v1alpha1.LockClaim)
			hasJustEnded := !e.DeleteStateUnknown && !objects.IsOutOfScope(last)
			if hasJustEnded && lockclaim.IsPause(last) && lockclaim.IsWaiting(last) {
				r.addPause(ctx, last)
			}
		},
	}
}

// addPause records the end of a pause that was still waiting.
func (r *Recorder) addPause(ctx context.Context, claim *v1alpha1.LockClaim) {
	key := types.NamespacedName{Namespace: claim.Namespace, Name: claim.Spec.LockName}
	lock := &v1alpha1.DistLock{}
	if !r.leads() || r.locks.Get(ctx, key, lock) != nil {
		return
	}
	pause := v1alpha1.PastPause{
		Claim:       attribution.HistoryNameOf("", protocol.ClaimRef(claim.Name, claim.UID)),
		Since:       claim.CreationTimestamp,
		Until:       metav1.NewTime(r.clock.Now()),
		Attribution: new(lockclaim.AttributionOf(claim)),
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if b := r.batchOf(key); b != nil {
		b.uid = lock.UID
		b.pauses = latestPauses(append(b.pauses, pause))
	}
}

// addPausesTo adds the batch's pauses to a history, and reports whether any were new. They may already be present if the
// response to a write was lost.
func (b *batch) addPausesTo(h *v1alpha1.LockHistory, now time.Time) (added bool) {
	for _, pause := range b.pauses {
		isSame := func(stored v1alpha1.PastPause) bool {
			return stored.Claim == pause.Claim && stored.Until.Unix() == pause.Until.Unix()
		}
		if !slices.ContainsFunc(h.Pauses, isSame) {
			h.Pauses = append(h.Pauses, pause)
			added = true
		}
	}
	isExpired := func(p v1alpha1.PastPause) bool { return now.Sub(p.Until.Time) > maxAge }
	h.Pauses = latestPauses(slices.DeleteFunc(h.Pauses, isExpired))
	return added
}

func latestPauses(all []v1alpha1.PastPause) []v1alpha1.PastPause {
	return all[max(len(all)-maxPauses, 0):]
}
