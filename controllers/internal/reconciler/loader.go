package reconciler

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// loader builds the rest of a snapshot. Its index and tracker are read-only, so its queries only collect findings,
// which flush passes on.
type loader struct {
	*reader
	r       *Reconciler
	index   indexReader
	tracker trackerReader
	snapshot
}

func (r *Reconciler) newLoader(key types.NamespacedName) *loader {
	return &loader{reader: r.newReader(key), r: r, index: r.memory.Index, tracker: r.memory.Tracker, snapshot: newSnapshot(key)}
}

func (l *loader) recheckAfter(delay time.Duration) { l.reader.recheckAfter(delay) }

// loadWaiters loads the requests, the pause, the claims that have expired, and the multi-lock requests that can advance.
func (l *loader) loadWaiters(ctx context.Context, holds holdsSnapshot) error {
	l.r.memory.notePodsWithoutHold(l.lockSnapshot)
	yields := l.r.startups.planYields(ctx, l.reader, l.lockSnapshot, holds)
	waiters, err := l.r.queue.read(ctx, l.reader, l.lockSnapshot, holds, l.Hub.Claims, yields.PassedOver)
	if err != nil {
		return err
	}
	l.Observed.Requests, l.Observed.MoreWaiting, l.Observed.Groups = waiters.Requests, waiters.MoreWaiting, waiters.Groups
	l.HasUnread, l.BadRequests, l.InHub = waiters.HasUnread, waiters.BadRequests, waiters.InHub
	l.ClaimsToDelete, l.requesters = waiters.LeftoverClaims, waiters.requesters
	deadlines, err := readClaimDeadlines(ctx, l.reader, l.lockSnapshot, waiters.Claims)
	if err != nil {
		return err
	}
	l.Pause = deadlines.Pause
	l.ClaimsToDelete = append(l.ClaimsToDelete, deadlines.EndedPauses...)
	l.findYieldingJobs(ctx)
	l.StartupsEnded = l.r.startups.findEnded(l.reader, l.Claims, yields.Holders)
	expired := l.r.renewals.findExpired(ctx, l.reader, l.lockSnapshot, waiters.Claims)
	l.ClaimsExpired = slices.Concat(deadlines.EndedReservations, expired)
	multi, err := l.r.multiLocks.read(ctx, l.reader, l.lockSnapshot, l.Observed.Requests, l.requesters)
	l.MultiLocks = multi.Requests
	l.Observed.MultiLocks = multi.Facts
	return err
}
