package reconciler

import (
	"context"
	"maps"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/internal/protocol"
)

// loader builds the snapshot of one reconcile. Its index and tracker are read-only, so its queries only collect
// findings, which flush passes on.
type loader struct {
	*reader
	r       *Reconciler
	index   indexReader
	tracker trackerReader
	scope   Scope

	snapshot
	requestSet
	yields protocol.Yields
}

func (r *Reconciler) newLoader(key types.NamespacedName) *loader {
	m := r.memory
	return &loader{
		reader: r.newReader(key), r: r, index: m.Index, tracker: m.Tracker, scope: r.scope,
		snapshot: newSnapshot(key), requestSet: newRequestSet(),
	}
}

func (l *loader) recheckAfter(delay time.Duration) { l.reader.recheckAfter(delay) }

// loadWaiters loads the requests, the pause, the claims that have expired, and the multi-lock requests that can advance.
func (l *loader) loadWaiters(ctx context.Context, holds holdsSnapshot) error {
	l.notePodsWithoutHold()
	l.yields = l.r.startups.planYields(ctx, l.reader, l.lockSnapshot, holds)
	for _, step := range []func(context.Context) error{l.loadRequests, l.loadPause, l.findEndedReservations} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	// A lock's status can name any Job. Ignore those that do not request the lock.
	maps.DeleteFunc(l.Jobs, func(_ types.UID, job *batchv1.Job) bool { return !requestsLock(job, l.Key) })
	l.findYieldingJobs(ctx)
	l.findExpiredClaims()
	l.StartupsEnded = l.r.startups.findEnded(l.reader, l.Claims, l.yields.Holders)
	l.flush()
	l.findUnusedGrants(ctx)
	multi, err := l.r.multiLocks.read(ctx, l.reader, l.lockSnapshot, l.Observed.Requests, l.requesters)
	l.MultiLocks = multi.Requests
	l.Observed.MultiLocks = multi.Facts
	return err
}
