package reconciler

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/podstart"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// startingJob is a holder whose Job can still start.
type startingJob struct {
	hold         v1alpha1.Hold
	facts        protocol.HoldFacts
	job          *batchv1.Job
	limits       protocol.StartLimits
	blocksWaiter bool // the lock's holds leave no room for a waiter
}

// readStartLimits returns the limits of a holder. It reads the Job's other locks from the cache.
func readStartLimits(ctx context.Context, in *reader, lock lockSnapshot, job *batchv1.Job) (protocol.StartLimits, error) {
	deadline := min(ptr.Deref(job.Spec.ActiveDeadlineSeconds, 0), math.MaxInt32) // a greater value could overflow a Duration
	limits := protocol.StartLimits{Lock: lock.Lock.Spec, ActiveDeadline: time.Duration(deadline) * time.Second}
	names := slices.DeleteFunc(objects.LocksOf(job), func(name types.NamespacedName) bool { return name == lock.Key })
	others, err := readLocks(ctx, in.cache, names)
	for _, other := range others.States {
		limits.OtherLocks = append(limits.OtherLocks, other.Spec)
	}
	return limits, err
}

// judgeStart performs the live reads that the verdict on a holder asks for, and records what it learns in the tracker.
// If it fails, only Overdue is valid.
func (r *startReader) judgeStart(ctx context.Context, in *reader, lock types.UID, s startingJob) (jobYield, error) {
	notes, err := watchStart(ctx, in, s, r.tracker.Notes(lock, s.hold))
	if err != nil {
		return jobYield{}, err
	}
	defer func() { r.tracker.SetNotes(lock, s.hold, notes) }()
	holder := startingHolderOf(in, s, notes)
	if holder == nil {
		return jobYield{}, nil
	}
	facts := protocol.StartFacts{Scheduled: request.IsScheduledRun(s.job), Holder: holder}
	verdict := facts.Verdict()
	if verdict.Answer != protocol.GoOn && !startTimeOf(s.hold, s.job).IsZero() { // the estimate of the time may be too late
		if holder.Now, err = in.server.Time(ctx); err != nil {
			return jobYield{}, err
		}
		verdict = facts.Verdict()
	}
	whole := s.job
	if verdict.Answer == protocol.ReadPods {
		if whole, holder.Pods, err = readStartingPods(ctx, in, s.hold); whole == nil {
			return jobYield{StartVerdict: protocol.StartVerdict{Overdue: verdict.Overdue}}, err
		}
		notes.Pods = holder.Pods
		notes.ReadAt = in.clock.Now()
		notes.Start.MayHaveWorked = notes.Start.MayHaveWorked || holder.Pods.Progress == protocol.Working
		holder.PodsAge = 0
		holder.PodsAreFresh = true
		verdict = facts.Verdict()
	}
	if verdict.Answer == protocol.ReadCronJob {
		change, err := readCronJobChange(ctx, in.live, whole)
		if err != nil { // a holder that is late must still yield
			log.FromContext(ctx).Error(err, "can't determine whether a holder is outdated; retrying soon", "holder", s.hold.Owner)
		}
		facts.CronJob = &change
		verdict = facts.Verdict()
	}
	if verdict.Yield() != protocol.NoYield {
		notes.ReadAt = time.Time{} // if the revocation conflicts, the retry must read again
		if holder.Pods.Trouble == protocol.NoPod {
			verdict.Why += fmt.Sprintf("%.300s", explainNoPod(ctx, in.live, whole))
		}
	}
	in.recheckAfter(verdict.RecheckAfter)
	return jobYield{StartVerdict: verdict, firstGranted: holder.FirstGranted}, nil
}

// watchStart returns the notes about a holder, updated with what the cache shows.
func watchStart(ctx context.Context, in *reader, s startingJob, notes tracker.HolderNotes) (tracker.HolderNotes, error) {
	if jobstate.Of(s.job).WasResumedFor(s.hold) {
		notes = watchPodCount(s, notes)
	}
	trouble, pod, err := cachedTrouble(ctx, in, s.job)
	if trouble != notes.Start.Trouble || pod != notes.FailingPod {
		notes.Start.Trouble = trouble
		notes.FailingPod = pod
		notes.TroubleSince = in.clock.Now()
	}
	return notes, err
}

// watchPodCount returns the notes about a resumed holder, updated with the pods that its status counts.
func watchPodCount(s startingJob, notes tracker.HolderNotes) tracker.HolderNotes {
	state := jobstate.Of(s.job)
	isMarked := s.job.Annotations[v1alpha1.LostPodAnnotation] == state.Token
	isRevoked := state.Suspended || s.hold.RevokeTime != nil
	lostPod := s.job.Status.Active < notes.Active && !isRevoked
	isCounted := jobstate.Successes(s.job)+jobstate.Failures(s.job) > 0

	notes.Active = s.job.Status.Active
	notes.MustMarkLostPod = (notes.MustMarkLostPod || lostPod) && !isCounted && !isMarked
	notes.Start.HadPod = notes.Start.HadPod || notes.Active > 0 || isMarked
	notes.Start.MayHaveWorked = notes.Start.MayHaveWorked || state.HasReadyPod || isMarked || notes.MustMarkLostPod
	return notes
}

// markLostPod records in a holder's Job that it has lost a pod without counting it, as it does under an Ignore rule. A
// later replica could not tell such a Job from one that has never had a pod.
func (w *jobWriter) markLostPod(ctx context.Context, d *decision, job *batchv1.Job, h v1alpha1.Hold) error {
	notes := w.tracker.Notes(d.Stored.UID, h)
	if !notes.MustMarkLostPod {
		return nil
	}
	mark := objects.JobPatch{objects.Test("/metadata/uid", job.UID), objects.SetAnnotation(v1alpha1.LostPodAnnotation, protocol.TokenText(h))}
	err := w.cluster.Client.Patch(ctx, job.DeepCopy(), mark, patchOptions(job))
	if err != nil && !IsRejection(err) {
		return staleError{err}
	}
	notes.MustMarkLostPod = false
	w.tracker.SetNotes(d.Stored.UID, h, notes)
	return nil
}

// cachedTrouble returns the trouble of a holder according to the cache, and the pod that has it, if any.
func cachedTrouble(ctx context.Context, in *reader, job *batchv1.Job) (protocol.Trouble, types.UID, error) {
	switch {
	case jobstate.Of(job).HasReadyPod, ptr.Deref(job.Spec.Parallelism, 1) == 0:
		return protocol.NoTrouble, "", nil
	case job.Status.Active == 0:
		return protocol.NoPod, "", nil
	}
	var stuck corev1.PodList
	err := in.cache.List(ctx, &stuck, client.InNamespace(job.Namespace), client.MatchingFields{StuckIndex: string(job.UID)},
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
	var failing []types.UID
	for i := range stuck.Items {
		if podstart.BlockedContainer(&stuck.Items[i]) != nil {
			failing = append(failing, stuck.Items[i].UID)
		}
	}
	if len(failing) == 0 {
		return protocol.NoTrouble, "", err
	}
	return protocol.FailingPod, slices.Min(failing), nil
}

// startingHolderOf returns the facts about a holder that need no request. It returns nil unless the Job was resumed for
// the hold, or admission prevents that. So the time for which a controller was down does not count.
func startingHolderOf(in *reader, s startingJob, notes tracker.HolderNotes) *protocol.StartingHolder {
	now, _ := in.server.Now()
	resumed := startTimeOf(s.hold, s.job)
	switch {
	case !resumed.IsZero() && now.Sub(resumed) < s.facts.Held:
		now = resumed.Add(s.facts.Held) // the local clock may be behind
	case !resumed.IsZero():
	case !notes.RejectedSince.IsZero():
		resumed = now.Add(-in.clock.Since(notes.RejectedSince))
	default:
		return nil
	}
	exceedsMaxHold := protocol.ExceedsMaxHold(s.limits.Lock, s.facts) || diagnosis.ExceededMaxHold(s.limits.Lock, s.hold)
	return &protocol.StartingHolder{
		StartLimits:    s.limits,
		BlocksWaiter:   s.blocksWaiter,
		Revoked:        s.hold.RevokeTime != nil,
		ExceedsMaxHold: exceedsMaxHold,
		Now:            now,
		Resumed:        resumed,
		FirstGranted:   cmp.Or(request.FromJob(s.job).FirstGranted, resumed),
		ShowsWork:      podstart.ShowsWork(s.job),
		Watched:        notes.Start,
		TroubleAge:     in.clock.Since(notes.TroubleSince),
		Pods:           notes.Pods,
		PodsAge:        in.clock.Since(notes.ReadAt),
	}
}

// readStartingPods reads a holder's whole Job and its pods from the API server. The Job is nil if it is gone.
func readStartingPods(ctx context.Context, in *reader, h v1alpha1.Hold) (*batchv1.Job, *protocol.StartingPods, error) {
	job, err := liveJob(ctx, in.live, h.Ref, in.key.Namespace)
	if job == nil {
		return nil, nil, err
	}
	pods, err := listPods(ctx, in.live, job.Namespace, h.Ref.UID, fields.Everything(), 0)
	if err != nil {
		return nil, nil, err
	}
	return job, new(podstart.OfJob(job, pods)), nil
}
