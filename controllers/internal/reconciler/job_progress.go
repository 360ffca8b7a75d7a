package reconciler

import (
	"context"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/fields"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/podstart"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

const (
	// startPollInterval is how often the pods of an overdue holder are read. The cache lacks their containers.
	startPollInterval = 15 * time.Second
	// notStartedAfter is when a holder counts as metrics.HolderNotStarted. The alert waits another five minutes.
	notStartedAfter = 10 * time.Minute
)

// startingJob is a holder whose cached Job shows no work.
type startingJob struct {
	hold         v1alpha1.Hold
	facts        protocol.HoldFacts
	job          *batchv1.Job
	blocksWaiter bool // the lock's holds leave no room for a waiter
}

// startFacts is what yieldOf needs to know about a holder. With the zero value, the holder keeps the lock.
type startFacts struct {
	jobProgress
	timedOut bool          // it has used up its time to start
	overdue  bool          // it has blocked a waiter for notStartedAfter
	cronJob  cronJobChange // read only for a run that has yielded before
}

// readStart gathers the facts about a holder's start. It reads nothing until a time limit has passed. If it fails,
// overdue is still valid.
func (r *startReader) readStart(ctx context.Context, in *reader, lock lockSnapshot, s startingJob) (startFacts, error) {
	age, starting := startAgeOf(s, r.tracker.Notes(lock.Lock.UID, s.hold), in.clock.Now())
	if !starting {
		return startFacts{}, nil
	}
	blocksOrBlocked := s.blocksWaiter || s.hold.RevokeTime != nil
	timedOut := blocksOrBlocked && checkStartTimeout(ctx, in, lock.Lock.Spec, s, age)
	overdue := s.blocksWaiter && age.checkLimit(ctx, in, notStartedAfter)
	yieldedBefore := request.IsScheduledRun(s.job) && hasYielded(r.index, lock.Key, s.job)
	mayBeRepaired := yieldedBefore && age.checkLimit(ctx, in, startPollInterval)
	if !timedOut && !overdue && !mayBeRepaired {
		return startFacts{}, nil
	}
	progress, err := r.readProgress(ctx, in, lock.Lock, s.hold, timedOut)
	if err != nil || progress.progress == protocol.Working {
		return startFacts{}, err
	}
	start := startFacts{jobProgress: progress, timedOut: timedOut, overdue: overdue}
	yieldsAnyway := yieldOf(lock.Lock.Spec, start).kind != protocol.NoYield
	if mayBeRepaired && start.canYield() && !yieldsAnyway {
		start.cronJob, err = readCronJobChange(ctx, in.live, start.job)
	}
	return start, err
}

// checkStartTimeout reports whether a holder has used up its time to start, and otherwise schedules a reconcile for that.
// For a scheduled run, a shorter maxHoldSeconds counts too. No run would otherwise reach the start timeout, and each one
// in a backlog would block the lock in turn.
func checkStartTimeout(ctx context.Context, in *reader, spec v1alpha1.DistLockSpec, s startingJob, age startAge) (timedOut bool) {
	scheduled := request.IsScheduledRun(s.job)
	timeout := protocol.StartTimeout(spec, scheduled)
	if scheduled && timeout > 0 && protocol.ExceedsMaxHold(spec, s.facts) {
		return true
	}
	return age.checkLimit(ctx, in, timeout)
}

// startAge is how long a holder has been trying to start.
type startAge struct {
	observed time.Duration // by this replica
	since    time.Time     // on the control plane's clock; zero if the Job could not be resumed
}

// startAgeOf reports false unless a Job was resumed for a hold, or admission prevents that. So the time for which the
// controller was down does not count. now is on the replica's clock.
func startAgeOf(s startingJob, notes tracker.HolderNotes, now time.Time) (startAge, bool) {
	switch since := startTimeOf(s.hold, s.job); {
	case !jobstate.Of(s.job).CanStart(), notes.Progress == protocol.Working:
	case !since.IsZero():
		return startAge{observed: s.facts.Held, since: since}, true
	case !notes.RejectedSince.IsZero():
		return startAge{observed: now.Sub(notes.RejectedSince)}, true
	}
	return startAge{}, false
}

// checkLimit reports whether a start has reached a limit, and otherwise schedules a reconcile for it. Zero means no
// limit. It asks the API server's clock only when the local one says so, so a healthy start costs no request.
func (age startAge) checkLimit(ctx context.Context, in *reader, limit time.Duration) (reached bool) {
	estimate := age.observed
	if !age.since.IsZero() {
		now, _ := in.server.Now()
		estimate = max(estimate, now.Sub(age.since))
	}
	switch {
	case limit == 0:
		return false
	case estimate < limit:
		in.recheckAfter(limit - estimate)
		return false
	case age.since.IsZero():
		return true
	}
	passed, err := in.checkDeadline(ctx, age.since.Add(limit))
	if err != nil {
		log.FromContext(ctx).Error(err, "can't determine the age of a hold; retrying soon")
		in.recheckAfter(PollInterval)
	}
	return passed
}

// jobProgress is how far a holder has come. job is the whole Job, or nil if the progress is from an earlier read.
type jobProgress struct {
	job      *batchv1.Job
	progress protocol.Progress
	detail   string
}

// canYield reports whether a live read has just shown that stopping the Job interrupts nothing.
func (p jobProgress) canYield() bool { return p.job != nil && p.progress.CanYield() }

// readProgress reads a holder's Job and pods from the API server, and records the result in the tracker. It reuses a
// recent result under which the hold continues.
func (r *startReader) readProgress(ctx context.Context, in *reader, lock *v1alpha1.DistLock, h v1alpha1.Hold, timedOut bool) (jobProgress, error) {
	notes := r.tracker.Notes(lock.UID, h)
	validFor := startPollInterval - in.clock.Since(notes.ReadAt)
	wouldYield := timedOut && protocol.YieldOf(lock.Spec, notes.Progress) != protocol.NoYield
	if validFor > 0 && !wouldYield && h.RevokeTime == nil {
		in.recheckAfter(validFor)
		return jobProgress{progress: notes.Progress}, nil
	}
	job, err := liveJob(ctx, in.live, h.Ref, lock.Namespace)
	if job == nil {
		return jobProgress{}, err
	}
	pods, err := listPods(ctx, in.live, job.Namespace, h.Ref.UID, fields.Everything(), 0)
	if err != nil {
		return jobProgress{}, err
	}
	progress, detail := podstart.ProgressOf(job, pods)
	notes.Progress = progress
	notes.ReadAt = in.clock.Now()
	r.tracker.SetNotes(lock.UID, h, notes)
	in.recheckAfter(startPollInterval)
	return jobProgress{job: job, progress: progress, detail: detail}, nil
}
