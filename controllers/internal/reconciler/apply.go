package reconciler

import (
	"context"
	"errors"
	"time"

	"github.com/distlock-dev/distlock/controllers/internal/queue"
)

// staleRetryDelay is the retry delay after a Job update that was stale or premature. It is a fallback, because the
// Job's next change usually triggers a reconcile.
const staleRetryDelay = time.Second

// apply updates a lock's Jobs and claims to match its stored status. A failure doesn't stop the other updates. It
// returns when to retry those that were stale.
func (r *Reconciler) apply(ctx context.Context, d *decision) (time.Duration, error) {
	d, withheld, errs := r.groups.apply(ctx, *d)
	// A client may have handed the lock over without knowing of pods that are running without it.
	podsWithoutLock := len(d.Effects.Waiting) > 0 && d.Effects.Waiting[0].Running
	for _, h := range d.Stored.Status.Holders {
		switch kind := queue.KindOf(h.Ref); {
		case podsWithoutLock && h.RevokeTime == nil:
		case kind == queue.Job && (h.RevokeTime != nil || !withheld.Has(h.Owner)):
			errs = append(errs, r.jobs.applyHold(ctx, d, h))
		case kind == queue.Claim:
			errs = append(errs, r.claims.applyHold(ctx, d, h))
		}
	}
	errs = append(errs, r.jobs.restoreStartTimes(ctx, d)...)
	errs = append(errs, r.jobs.suspendWithoutLock(ctx, d)...)
	errs = append(errs, errors.Join(r.claims.reportWaiting(ctx, d), r.claims.endLost(ctx, d)), r.claims.restoreGrantTimes(ctx, d))
	for _, ready := range d.Effects.MultiLockReady {
		r.memory.Index.SetReported(d.Key, ready.Ref.UID, true) // the lock that is not free reports why
	}
	for _, leaving := range d.Effects.GaveUp {
		errs = append(errs, r.requests.giveUp(ctx, d, leaving))
	}
	errs = append(errs, r.hubs.apply(ctx, d)) // after giveUp, with which a withdrawal would conflict
	return splitStale(append(errs, r.claims.deleteEnded(ctx, d)...))
}

// splitStale separates ErrStale from other errors, also within joined ones, and converts it to a retry delay.
func splitStale(errs []error) (time.Duration, error) {
	var retryAfter time.Duration
	var others []error
	for _, err := range errs {
		joined, isJoined := err.(interface{ Unwrap() []error })
		switch {
		case !errors.Is(err, ErrStale):
			others = append(others, err)
		case isJoined:
			retryAfter, err = splitStale(joined.Unwrap())
			others = append(others, err)
		default:
			retryAfter = staleRetryDelay
		}
	}
	return retryAfter, errors.Join(others...)
}
