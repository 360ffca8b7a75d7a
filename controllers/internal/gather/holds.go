package gather

import (
	"context"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/seen"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// jobHold returns the facts about the hold of a Job, including the check of its pods.
func (r *Reader) jobHold(ctx context.Context, g *Facts, h v1alpha1.Hold) (protocol.HoldFacts, error) {
	holder, err := r.jobHolder(ctx, g, h)
	if err != nil {
		return protocol.HoldFacts{}, err
	}
	facts, check := g.State.JudgeJob(h, holder)
	switch check {
	case protocol.EndsWithPods:
		facts.Ended, err = r.podsEnded(ctx, g, h.Ref.UID)
	case protocol.EndsWithLatePods:
		facts.Ended, err = r.podsOfDeletedJobEnded(ctx, g, h.Ref.UID, r.Seen.Job(h.Ref.UID).SawAllPodsOf(h))
	case protocol.NoPodCheck:
	}
	if facts.Ended && holder.EndsEarly() {
		r.Contenders.Note(g.Key, h.Ref.UID, queue.Done)
		g.succeeded = append(g.succeeded, h.Ref.UID)
	}
	return facts, err
}

// jobHolder reads the Job behind a hold.
func (r *Reader) jobHolder(ctx context.Context, g *Facts, h v1alpha1.Hold) (protocol.JobHolder, error) {
	job, err := r.holdersJob(ctx, g, h)
	if err != nil {
		return protocol.JobHolder{}, err
	}
	f := objects.JobFacts{Deleted: true}
	if job != nil {
		f = objects.FactsOf(job)
	}
	holder := f.AsHolder(h)
	if holder.Deleted {
		holder.Stopped, holder.Done = holder.Stopped || r.Seen.Job(h.Ref.UID).HadNoPodUnderWay, r.Seen.Done(h.Ref.UID)
		return holder, nil
	}
	r.Seen.NoteExists(job.UID)
	if !slices.Contains(objects.LocksOf(job), g.Key) { // its changes no longer wake this lock
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, UnwatchedPause)
	}
	holder.Allowed = protocol.Allows(g.Lock.Spec, g.Key.Namespace, job.Namespace)
	holder.OnlyPodSucceeded, err = r.hasSucceeded(ctx, job, f, h)
	return holder, err
}

// holdersJob returns the Job of a hold, or nil if it is gone. The cache may still show the
// Job as it was under an earlier hold. So if the Job doesn't do what this hold stands for,
// it is read again at the API server.
func (r *Reader) holdersJob(ctx context.Context, g *Facts, h v1alpha1.Hold) (*batchv1.Job, error) {
	job, err := r.findJob(ctx, g, h.Ref)
	if err != nil || job == nil || h.RevokeTime != nil || !objects.FactsOf(job).OutOfSync(h) {
		return job, err
	}
	delete(g.Jobs, job.UID)
	if job, err = r.LiveJob(ctx, h.Ref, g.Key.Namespace); job != nil {
		g.Jobs[job.UID] = job
	}
	return job, err
}

// podsOfDeletedJobEnded reports whether a Job that is deleted, or is being deleted, has no
// pods left that may run, and gets no more.
func (r *Reader) podsOfDeletedJobEnded(ctx context.Context, g *Facts, job types.UID, allPodsSeen bool) (bool, error) {
	gone := r.Seen.DeletedFor(job)
	if !allPodsSeen && gone >= seen.GraceWithAllPods && gone < seen.GraceForLatePods {
		var err error
		if allPodsSeen, err = r.deletedJobHasAllPods(ctx, g, job); err != nil {
			return false, err
		}
	}
	if left := seen.GraceWithAllPods - gone; left > 0 {
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, left)
	}
	grace := seen.GraceForLatePods
	if allPodsSeen {
		grace = seen.GraceWithAllPods
	}
	if left := grace - gone; left > 0 {
		g.LookAgainIn, g.LatePods[job] = protocol.Soonest(g.LookAgainIn, left), left
		return false, nil
	}
	ended, err := r.podsEnded(ctx, g, job)
	if ended {
		r.Contenders.Note(g.Key, job, queue.Done)
	}
	return ended, err
}

// podsOfJobWithoutHoldEnded does the same for a deleted Job that has no hold.
func (r *Reader) podsOfJobWithoutHoldEnded(ctx context.Context, g *Facts, a queue.Contender) (ended bool, err error) {
	if a.PodsUnderWay() && a.Found != queue.HoldOver {
		ended, err = r.podsOfDeletedJobEnded(ctx, g, a.UID, r.Seen.Job(a.UID).Started)
	} else {
		ended, err = r.podsEnded(ctx, g, a.UID)
	}
	if ended {
		r.Contenders.Note(g.Key, a.UID, queue.Done)
		r.Seen.ForgetJob(a.UID)
	}
	return ended, err
}

// claimHold returns the facts about the hold of a claim.
func (r *Reader) claimHold(ctx context.Context, g *Facts, h v1alpha1.Hold) (protocol.HoldFacts, error) {
	claim, err := r.findClaim(ctx, g, h.Ref)
	if err != nil {
		return protocol.HoldFacts{}, err
	}
	facts := g.State.JudgeClaim(h, claim, g.Key.Namespace)
	if claim == nil {
		facts.Done = r.Seen.Done(h.Ref.UID)
	}
	return facts, nil
}
