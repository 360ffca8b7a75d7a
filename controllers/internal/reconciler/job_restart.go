package reconciler

// Requeuing a revoked Job starts its work again. This file gathers the facts for protocol.RevokedJob, which says when the Job
// must fail instead. It does so just before the Job is stopped, because any client can revoke a hold, and the suspension deletes
// the pods that show whether the Job has run.

import (
	"context"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// stopRevoked requeues or fails the Job of a revoked hold, for which the lock's status has no reason to fail.
func (w *jobWriter) stopRevoked(ctx context.Context, d *decision, job *batchv1.Job, f protocol.JobState, h v1alpha1.Hold) error {
	if f.WasRequeuedAfter(h) {
		return w.requeueRevoked(ctx, d, job, f, h)
	}
	revoked := workload.RevokedJobOf(job, d.Stored.Spec)
	revoked.Yields = d.Observed.Holds[h.Owner].Yield != protocol.NoYield
	revoked.AtHub = d.Hub.revocationOf(ctx, h)
	failure := revoked.Failure()
	if failure.Reason == "" {
		return w.requeueRevoked(ctx, d, job, f, h)
	}
	if failure.OnlyIfItHasRun && !mayHaveRun(ctx, w.cluster.Live, w.tracker, d.Stored, h) {
		return w.requeueRevoked(ctx, d, job, f, h)
	}
	message := "The hold on DistLock " + d.Key.Name + " was revoked, and the Job's backoff limit of 0 allows no second attempt"
	if failure.Reason == v1alpha1.ReasonMaxHoldExceeded {
		message = failureMessage(d, h, failure.Reason)
	}
	return w.failRevoked(ctx, d, job, h, failure.Reason, message)
}

// revocationOf returns why the hub has revoked a hold, or the zero value. The cached claim may be older than the one for which
// another replica has revoked the local hold, so it is read again. A hub that does not respond must not delay the Job's stop.
func (h *hubSnapshot) revocationOf(ctx context.Context, hold v1alpha1.Hold) v1alpha1.Revocation {
	c := h.Claims[hold.Ref.UID]
	if h.Available() && !lockclaim.IsRevoked(c) {
		if live, err := h.Get(ctx, protocol.NameAtHub(hold.Ref)); err == nil {
			c = live
		}
	}
	return lockclaim.RevocationAtHub(c)
}
