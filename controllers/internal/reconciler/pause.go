package reconciler

// A pause is a claim with which an administrator keeps a lock from being granted to others. Before each decision, this
// file finds it, so that the waiters can be told why they wait. It also finds the pauses whose time is up, which would
// keep blocking the lock unless deleteEnded deleted their claims.

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// findPauses returns the claim that pauses the lock, if any, and the pauses whose duration has passed.
func findPauses(ctx context.Context, in *reader, lock *v1alpha1.DistLock, claims map[types.UID]*v1alpha1.LockClaim) (active *v1alpha1.LockClaim, ended []*v1alpha1.LockClaim, err error) {
	var pauses []*v1alpha1.LockClaim
	for _, c := range queue.ByUID(claims) {
		if !lockclaim.IsPause(c) {
			continue
		}
		if protocol.Pauses(c, lock) {
			pauses = append(pauses, c)
		}
		passed, err := in.checkDeadline(ctx, lockclaim.PauseEnd(c))
		if err != nil {
			return nil, nil, err
		}
		if passed {
			ended = append(ended, c)
		}
	}
	return pauseToReport(lock, pauses), ended, nil
}

// pauseToReport returns the pause that ends last, or nil. It prefers those in the lock's status, which every reconcile reads.
// Each reads different claims behind the stored queue, so the result would otherwise alternate, and each change is reported.
func pauseToReport(lock *v1alpha1.DistLock, pauses []*v1alpha1.LockClaim) *v1alpha1.LockClaim {
	if len(pauses) == 0 {
		return nil
	}
	refs := protocol.RefsIn(lock.Status)
	stored := slices.DeleteFunc(slices.Clone(pauses), func(c *v1alpha1.LockClaim) bool {
		return !slices.ContainsFunc(refs, func(ref *v1alpha1.ObjectRef) bool { return ref.UID == c.UID })
	})
	if len(stored) > 0 {
		pauses = stored
	}
	return diagnosis.LastToEndFirst(pauses)[0]
}
