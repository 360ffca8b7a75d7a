package inspect

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/retry"
)

// releasePollInterval is how often a lock is read while a release is awaited.
const releasePollInterval = 250 * time.Millisecond

// AddGoneClaims adds the deleted claims whose holds the controller does not end. The snapshot's locks must have been read
// before its claims. It waits for up to diagnosis.ReleaseTime, and sends no request unless a holder's claim is missing.
func (c Client) AddGoneClaims(ctx context.Context, s *diagnosis.Snapshot) {
	deadline := time.Now().Add(diagnosis.ReleaseTime)
	for lock, claims := range s.MissingClaims() {
		s.GoneClaims = s.GoneClaims.Union(c.holdersAt(ctx, deadline, lock, claims))
	}
}

// holdersAt returns those of some claims that still hold a lock at a deadline, or none if the lock can't be read.
func (c Client) holdersAt(ctx context.Context, deadline time.Time, lock types.NamespacedName, claims sets.Set[types.UID]) sets.Set[types.UID] {
	for {
		isLate := time.Now().After(deadline)
		l := &v1alpha1.DistLock{}
		if c.Get(ctx, lock, l) != nil {
			return nil
		}
		holders := sets.New[types.UID]()
		for _, h := range l.Status.Holders {
			if h.Ref != nil && claims.Has(h.Ref.UID) {
				holders.Insert(h.Ref.UID)
			}
		}
		if isLate || len(holders) == 0 {
			return holders
		}
		retry.Sleep(ctx, releasePollInterval)
	}
}
