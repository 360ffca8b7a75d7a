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
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// jobHold returns the facts about the hold of a Job, including the check of its pods.
func (r *Reader) jobHold(ctx context.Context, g *Facts, h v1alpha1.Hold) (protocol.HoldFacts, error) {
	job, err := r.holdersJob(ctx, g, h)
	if err != nil {
		return protocol.HoldFacts{}, err
	}
	if !canExist(h.Ref, g.Key.Namespace) || job != nil && isUnrelated(job, g.Key) {
		return protocol.HoldFacts{Ended: true, Idle: true}, nil
	}
	holder := r.jobHolder(g, h, job)
	pin, store := r.pinnedRequest(g, h, holder)
	holder.Work = pin.Once
	facts, check := g.State.JudgeJob(h, holder)
	if facts.Work = pin.Once; store {
		facts.Pin = pin
	}
	facts.Ended, err = r.checkPods(ctx, g, h, check, facts.Ended)
	return facts, err
}

// requestsLock reports whether a Job requests a lock. Its pod template still shows that if the annotation was
// removed while the policies were missing.
func requestsLock(job *batchv1.Job, lock types.NamespacedName) bool {
	return slices.Contains(objects.LocksOf(job), lock) || slices.Contains(objects.LocksIn(job.Namespace, request.LockOf(&job.Spec.Template)), lock)
}

// isUnrelated reports whether a Job can't have run under a lock, so that its hold was written manually.
func isUnrelated(job *batchv1.Job, lock types.NamespacedName) bool {
	return !requestsLock(job, lock) && (job.Namespace != lock.Namespace || job.Labels[v1alpha1.GatedLabel] == "")
}

// checkPods reports whether a hold has ended. ended is the result if no check is needed.
func (r *Reader) checkPods(ctx context.Context, g *Facts, h v1alpha1.Hold, check protocol.PodCheck, ended bool) (bool, error) {
	job := g.Jobs[h.Ref.UID]
	switch check {
	case protocol.EndsWithPods:
		return r.podsEnded(ctx, g, h.Ref.UID)
	case protocol.EndsWithCountedPods:
		return r.podsEndedAndCounted(ctx, g, job)
	case protocol.EndsWithLatePods:
		if job != nil && job.DeletionTimestamp == nil {
			return r.podsOfDecidedJobEnded(ctx, g, h, job)
		}
		return r.podsOfDeletedJobEnded(ctx, g, h.Ref.UID, r.Seen.Job(h.Ref.UID).SawAllPodsOf(h))
	case protocol.NoPodCheck:
	}
	return ended, nil
}

// pinnedRequest returns what the Job behind a hold requested at its grant, and whether the lock must store
// that. Without a record, the Job's current request counts. A started Job's empty request is not worth
// restoring after an older client has dropped it, which would take a write for each of its renewals.
func (r *Reader) pinnedRequest(g *Facts, h v1alpha1.Hold, holder protocol.JobHolder) (pin v1alpha1.PinnedRequest, store bool) {
	if h.Ref.APIVersion == v1alpha1.SeveralLocks { // it has neither work nor a group
		return pin, false
	}
	if stored := protocol.PinnedIn(g.Lock.Status, h.Owner); stored.Owner != "" {
		return stored, true
	}
	if pin = r.Seen.Pinned(g.Lock.UID, h.Owner); pin.Owner == "" {
		pin = g.requestOf(h.Ref).Pin()
	}
	if pin.Owner == "" && r.Seen.Done(h.Ref.UID) != "" { // the Job is gone
		pin = v1alpha1.PinnedRequest{Owner: h.Owner, Once: r.Seen.Done(h.Ref.UID)}
	}
	return pin, pin.Once != "" || pin.Supersede != "" || holder.Pods == protocol.StoppedUntilResumed
}

// jobHolder describes the Job behind a hold. job is nil if it is gone.
func (r *Reader) jobHolder(g *Facts, h v1alpha1.Hold, job *batchv1.Job) protocol.JobHolder {
	if job == nil || job.DeletionTimestamp != nil {
		return r.deletedHolder(h, job)
	}
	holder := objects.FactsOf(job).AsHolder(h)
	if !holder.Decided { // otherwise the time since the decision is being measured
		r.Seen.NoteExists(job.UID)
	}
	if !slices.Contains(objects.LocksOf(job), g.Key) { // its changes no longer wake this lock
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, UnwatchedPause)
	}
	holder.Allowed = protocol.Allows(g.Lock.Spec, g.Key.Namespace, job.Namespace) && request.FromJob(job).Invalid == nil
	return holder
}

// deletedHolder completes the verdict on a deleted Job with what the watch showed before the deletion.
func (r *Reader) deletedHolder(h v1alpha1.Hold, job *batchv1.Job) protocol.JobHolder {
	holder := protocol.JobHolder{JobVerdict: protocol.JobState{Deleted: true}.Verdict()}
	if job != nil {
		holder = objects.FactsOf(job).AsHolder(h)
	}
	if r.Seen.Job(h.Ref.UID).HadNoPodUnderWay {
		holder.Pods = protocol.NoMorePods
	}
	if r.Seen.Done(h.Ref.UID) != "" {
		holder.Succeeded, holder.WasGranted = true, true
	}
	return holder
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
	g.LookAgainIn = protocol.Soonest(g.LookAgainIn, UnwatchedPause) // the watch may be stalled
	if job, err = r.LiveJob(ctx, h.Ref, g.Key.Namespace); job != nil {
		g.Jobs[job.UID] = job
	}
	return job, err
}

// podsEndedAndCounted reports whether a suspended Job has no pod that may run or may still complete it.
func (r *Reader) podsEndedAndCounted(ctx context.Context, g *Facts, job *batchv1.Job) (bool, error) {
	if ended, err := r.podsEnded(ctx, g, job.UID); !ended {
		return false, err
	}
	live, err := r.LiveVerdict(ctx, job)
	if live.Counting || live.Decided {
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, countingPause)
		return false, err
	}
	return err == nil, err
}

// podsOfDecidedJobEnded ends the hold of a Job that is decided but doesn't finish, for example because a
// policy keeps the Job controller from updating its pods. The grace period is that of a deleted Job. A
// revocation shortens it if the Job controller decided the outcome, because no pod was being created then.
func (r *Reader) podsOfDecidedJobEnded(ctx context.Context, g *Facts, h v1alpha1.Hold, job *batchv1.Job) (bool, error) {
	grace, waited := seen.GraceForLatePods, r.Seen.DeletedFor(job.UID)
	if h.RevokeTime != nil && jobstate.Verdict(job).DecidedByKubernetes {
		grace = seen.GraceWithAllPods
	}
	if waited < grace {
		g.LookAgainIn = protocol.Soonest(g.LookAgainIn, grace-waited, UnwatchedPause)
	}
	if waited < seen.GraceWithAllPods { // most Jobs finish within milliseconds
		return false, nil
	}
	ended, err := r.podsEnded(ctx, g, job.UID) // before the grace period is over, only for the diagnosis
	return ended && waited >= grace, err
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
	if facts.Work = g.requestOf(h.Ref).Once; claim == nil {
		facts.Done = r.Seen.Done(h.Ref.UID)
	}
	return facts, nil
}
