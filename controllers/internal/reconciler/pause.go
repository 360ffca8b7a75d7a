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
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// findPauses returns the claims that pause the lock, and the pauses whose duration has passed.
func findPauses(ctx context.Context, in *reader, lock *v1alpha1.DistLock, claims map[types.UID]*v1alpha1.LockClaim) (active, ended []*v1alpha1.LockClaim, err error) {
	for _, c := range queue.ByUID(claims) {
		if !lockclaim.IsPause(c) {
			continue
		}
		if protocol.Pauses(c, lock) {
			active = append(active, c)
		}
		passed, err := in.checkDeadline(ctx, lockclaim.PauseEnd(c))
		if err != nil {
			return nil, nil, err
		}
		if passed {
			ended = append(ended, c)
		}
	}
	return preferStored(lock, active), ended, nil
}

// preferStored returns the pauses in the lock's status, or all of them if it has none yet. Each reconcile reads different claims
// behind the stored queue. A result with those would keep changing, and each change causes a report and another reconcile.
func preferStored(lock *v1alpha1.DistLock, pauses []*v1alpha1.LockClaim) (stored []*v1alpha1.LockClaim) {
	for _, c := range pauses {
		isPause := func(ref *v1alpha1.ObjectRef) bool { return ref.UID == c.UID }
		if slices.ContainsFunc(protocol.RefsIn(lock.Status), isPause) {
			stored = append(stored, c)
		}
	}
	if len(stored) == 0 {
		return pauses
	}
	return stored
}
