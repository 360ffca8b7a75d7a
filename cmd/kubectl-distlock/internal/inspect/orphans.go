package inspect

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/retry"
)

// releasePollInterval is how often a lock is read while the removal of an orphan is awaited.
const releasePollInterval = 250 * time.Millisecond

// addOverdue adds the orphans, and finds those that the controller does not remove. The snapshot's locks must have been read
// first. Without a Cache, it waits for up to diagnosis.ReleaseTime if there are orphans.
//
// An orphan with a grace period is overdue once it has also outlasted that, which only a Cache can observe, or if the controller
// has no leader.
func (c Client) addOverdue(ctx context.Context, s *diagnosis.Snapshot) {
	orphans := s.Orphans(s.Locks...)
	lacksLeader := sync.OnceValue(func() bool { return c.lacksLeader(ctx) })
	s.Orphaned = sets.New[diagnosis.Orphan]()
	s.Overdue = sets.New[diagnosis.Orphan]()
	if c.Cache != nil {
		for o, lasted := range c.Cache.Observe(orphans) {
			if lasted > 0 {
				s.Orphaned.Insert(o)
			}
			if lasted >= diagnosis.ReleaseTime && (lasted >= diagnosis.ReleaseTime+o.Grace || lacksLeader()) {
				s.Overdue.Insert(o)
			}
		}
		return
	}
	s.Orphaned = orphans.Clone()
	maps.DeleteFunc(orphans, func(o diagnosis.Orphan, _ sets.Empty) bool { return o.Grace > 0 && !lacksLeader() })
	byLock := map[types.NamespacedName]sets.Set[diagnosis.Orphan]{}
	for o := range orphans {
		byLock[o.Lock] = byLock[o.Lock].Union(sets.New(o))
	}
	deadline := time.Now().Add(diagnosis.ReleaseTime)
	for lock, ofLock := range byLock {
		s.Overdue = s.Overdue.Union(c.orphansAt(ctx, deadline, s, lock, ofLock))
	}
}

// orphansAt returns those of a lock's orphans that it still has at a deadline, or none if the lock can't be read.
func (c Client) orphansAt(ctx context.Context, deadline time.Time, s *diagnosis.Snapshot, lock types.NamespacedName, orphans sets.Set[diagnosis.Orphan]) sets.Set[diagnosis.Orphan] {
	for {
		isLate := time.Now().After(deadline)
		l := &v1alpha1.DistLock{}
		if c.Get(ctx, lock, l) != nil {
			return nil
		}
		orphans = orphans.Intersection(s.Orphans(l))
		if isLate || len(orphans) == 0 {
			return orphans
		}
		retry.Sleep(ctx, releasePollInterval)
	}
}

// lacksLeader reports whether the controller's leader election Lease has long expired. It is false if that is unknown.
func (c Client) lacksLeader(ctx context.Context) bool {
	var leases coordinationv1.LeaseList
	if c.List(ctx, &leases, client.MatchingFields{"metadata.name": diagnosis.LeaderLease}) != nil {
		return false
	}
	now := c.Clock.Now()
	isRenewed := func(l coordinationv1.Lease) bool { return !LeaseHasExpired(l.Spec, now.Add(-diagnosis.ResponseTime)) }
	return !now.IsZero() && len(leases.Items) > 0 && !slices.ContainsFunc(leases.Items, isRenewed)
}
