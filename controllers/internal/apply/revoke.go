package apply

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// requeueRevokedJob suspends the Job of a revoked hold and puts it at the end of the queue.
// If the Job was resumed, it has to start first. Only then does its Suspended condition
// prove later that no pod is under way.
func (a *Applier) requeueRevokedJob(ctx context.Context, g *gather.Facts, job *batchv1.Job, f objects.JobFacts, h v1alpha1.Hold) error {
	if !f.Suspended && !f.Started {
		return nil // its next event comes when it has started
	}
	if err := a.awaitCounting(ctx, g, job, h); err != nil {
		return err
	}
	err := a.PatchJob(ctx, job, append(objects.Unchanged(job, f.Suspended),
		objects.SetAnnotation(v1alpha1.QueuedAtAnnotation, a.endOfQueue(g.Key).UTC().Format(metav1.RFC3339Micro)),
		objects.SetAnnotation(v1alpha1.RevokedTokenAnnotation, objects.TokenText(h)),
		objects.Set("/spec/suspend", true)))
	if err == nil {
		a.Tell.Revoked(*g, h)
	}
	return err
}

// awaitCounting fails with gather.ErrChanged if stopping a revoked Job now could discard work that has
// already succeeded.
func (a *Applier) awaitCounting(ctx context.Context, g *gather.Facts, job *batchv1.Job, h v1alpha1.Hold) error {
	if objects.FactsOf(job).Token == "" && objects.FactsOf(job).Stopped {
		return nil // it has never had a pod
	}
	live, err := a.LiveVerdict(ctx, job)
	if err == nil && live.DefersStop(a.Seen.RevokedFor(g.Lock.UID, h.Owner)) {
		return gather.ErrChanged
	}
	return err
}

// letFinish restores the start time of the Jobs whose outcome was decided while they were suspended,
// whether they still hold the lock or wait again. Since Kubernetes 1.36, a suspension clears that time,
// and the API server rejects a finished Job without one.
func (a *Applier) letFinish(ctx context.Context, g *gather.Facts) (errs []error) {
	for _, uid := range slices.Sorted(maps.Keys(g.Jobs)) {
		if job := g.Jobs[uid]; job != nil && objects.FactsOf(job).NeedsStartTime {
			decided := jobstate.Decision(job).LastTransitionTime
			patch := append(objects.Unchanged(job, true), objects.TestConditions(job), objects.Set("/status/startTime", decided))
			errs = append(errs, a.patchJobStatus(ctx, job, patch))
		}
	}
	return errs
}

// endOfQueue returns the time to write down for a Job that now joins the end of the queue.
// It is later than the times of all others in the queue. These come from the API server's
// clock, which may be ahead of this one.
func (a *Applier) endOfQueue(lock types.NamespacedName) time.Time {
	now, last := a.Clock.Now(), a.Contenders.LastJoined(lock)
	if now.Unix() <= last.Unix() {
		return last.Add(time.Second) // the queue is ordered by the second
	}
	return now
}

// failRevokedJob makes the Job controller terminate a Job's pods and mark it Failed. The hold ends
// after that, like the hold of any finished Job.
func (a *Applier) failRevokedJob(ctx context.Context, g *gather.Facts, job *batchv1.Job, h v1alpha1.Hold, successor string) error {
	reason := protocol.State{Status: g.Lock.Status}.FailReason(h)
	message := "An administrator revoked the hold on DistLock " + g.Key.Name
	switch reason {
	case v1alpha1.ReasonSupersededWhileRunning:
		message = "Superseded by Job " + cmp.Or(successor, "(deleted)") + " while holding DistLock " + g.Key.Name
	case v1alpha1.ReasonMaxHoldExceeded:
		message = "The Job held DistLock " + g.Key.Name + " for longer than spec.maxHoldSeconds"
	}
	if err := a.proveUnchanged(ctx, g); err != nil {
		return err
	}
	if err := a.awaitCounting(ctx, g, job, h); err != nil {
		return err
	}
	err := a.endJob(ctx, job, batchv1.JobFailureTarget, reason, message)
	if err == nil {
		a.Tell.Revoked(*g, h)
	}
	return err
}
