package diagnosis

// A revocation cannot be undone, so the plugin and the web UI say beforehand what it does to a Job. A forecast is definite only
// if the Job, its pods and its lock decide the matter. It assumes that nobody intervenes later, that no policy rejects the
// Job's update, and that the Job does not finish by itself before it is stopped.

import (
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Fate is what becomes of a revoked Job. It continues the Job's name.
type Fate string

// The values of Fate. All but CanFail are definite.
const (
	QueuesAgain     Fate = "queues again"
	Fails           Fate = "fails"
	CanFail         Fate = "can fail"
	DoesNotRunAgain Fate = "does not run again"
)

// Revocation is a revocation of a Job's hold, or of a member's claim for a Job.
type Revocation struct {
	Hold v1alpha1.Hold
	// Fail reports whether the user asks to fail the Job.
	Fail bool
	// Job is nil if it is Gone, or was not read.
	Job  *batchv1.Job
	Gone bool
	// Locks names the locks that the Job holds.
	Locks []string
}

// RevocationForecast says what a revocation does to a Job. Its texts have no words that users have chosen, other than names.
type RevocationForecast struct {
	Fate Fate
	// Text is a sentence without its period. It names the Job, its fate, the reason, and the locks that the Job loses.
	Text string
	// Alternative is a remedy for a Job that should continue later, or empty. It is of no use after the revocation.
	Alternative string
}

// These reasons do not fail a Job that is held back instead.
const (
	noRetriesAndHasRun = "it has backoffLimit 0 or backoffLimitPerIndex 0, and has run"
	noRetriesAndMayRun = "it has backoffLimit 0 or backoffLimitPerIndex 0. It queues again only if none of its containers has run when it is stopped"
)

// ForecastRevocation predicts what a revocation does to a Job. The usage should include the Job's pods.
func (u *Usage) ForecastRevocation(r Revocation) RevocationForecast {
	fate, reason := u.fateOf(r)
	locks := "DistLock " + r.Locks[0]
	if len(r.Locks) > 1 {
		locks = "DistLocks " + strings.Join(r.Locks, ", ")
	}
	outcome := fmt.Sprintf("%s, because %s", fate, reason)
	if fate == QueuesAgain {
		outcome = fmt.Sprintf("%s, and %s", fate, reason)
	}
	f := RevocationForecast{Fate: fate, Text: fmt.Sprintf("%s %s. It loses %s when its pods have terminated", u.Name(r.Hold.Owner, r.Hold.Ref), outcome, locks)}
	switch {
	case !protocol.IsJob(r.Hold.Ref):
		f.Alternative = "If it should continue later, hold it back in its member cluster instead."
	case reason == noRetriesAndHasRun, reason == noRetriesAndMayRun:
		f.Alternative = fmt.Sprintf("If it should continue later, hold it back instead: kubectl distlock pause -n %s job/%s --reason REASON", r.Job.Namespace, r.Job.Name)
	}
	return f
}

// fateOf returns the fate of a Job with its reason. For QueuesAgain, that says what happens at the Job's next turn.
func (u *Usage) fateOf(r Revocation) (Fate, string) {
	mustFail := r.Fail || u.state().FailReason(r.Hold) != ""
	switch {
	case r.Gone, r.Job != nil && r.Job.DeletionTimestamp != nil:
		return DoesNotRunAgain, "it was deleted"
	case r.Job == nil && mustFail:
		return DoesNotRunAgain, "its failure was requested"
	case r.Job == nil:
		return CanFail, "its settings cannot be read here, such as its backoffLimit, if-held and podFailurePolicy. Otherwise it queues again"
	}
	job := r.Job
	state := workload.StateOf(job, u.pods[job.UID]...)
	isFinishedWorkQueue := job.Spec.Completions == nil && (workload.Successes(job) > 0 || state.Counting)
	switch {
	case state.Decided:
		return DoesNotRunAgain, "it has already ended"
	case state.Completing, isFinishedWorkQueue:
		return DoesNotRunAgain, "its work has succeeded"
	case mustFail:
		return Fails, "that was requested"
	case state.HeldBack:
		return DoesNotRunAgain, "it is held back until it is resumed"
	}
	return u.fateOfActiveJob(job, r.Hold)
}

// fateOfActiveJob is fateOf for a Job that would otherwise continue, and that nobody has asked to fail.
func (u *Usage) fateOfActiveJob(job *batchv1.Job, h v1alpha1.Hold) (Fate, string) {
	state := workload.StateOf(job)
	failsIfItHasRun := workload.RevokedJobOf(job, u.Lock.Spec).Failure().Reason != "" && !state.WasRequeuedAfter(h)
	hasRun := u.knowsPodsOf(job) && state.WasResumedFor(h) && !workload.IsScaledToZero(job) && workload.PodsOf(job, u.pods[job.UID]...).MayHaveRun()
	switch successor := u.successorOf(job); {
	case failsIfItHasRun && hasRun:
		return Fails, noRetriesAndHasRun
	case successor != nil:
		return DoesNotRunAgain, u.ObjectName("Job", successor) + " supersedes it"
	case request.FromJob(job).Outdated != "":
		return Fails, "it is an outdated run"
	case failsIfItHasRun:
		return CanFail, noRetriesAndMayRun
	}
	if risks := u.risksOfRequeuing(job); len(risks) > 0 {
		return CanFail, strings.Join(risks, ", and because ") + ". Otherwise it queues again"
	}
	restart := "restarts its interrupted pods from the beginning at its next turn"
	if state.Once != "" {
		restart += ", unless its run-once work is done by then"
	}
	return QueuesAgain, restart
}

// risksOfRequeuing returns the reasons for which a Job can fail between its suspension and its next start.
func (u *Usage) risksOfRequeuing(job *batchv1.Job) (risks []string) {
	add := func(applies bool, risk string) {
		if applies {
			risks = append(risks, risk)
		}
	}
	r := request.FromJob(job)
	add(workload.FailsOnExitCode(job), "a FailJob rule in its podFailurePolicy can match the exit code of a terminated pod")
	add(u.hasUncountedEnd(job), "one of its pods has just ended or is being deleted, which can count toward its backoff limit")
	add(r.Skip, "it has if-held: Skip, and does not wait if its lock is taken meanwhile")
	add(r.Timeout > 0, fmt.Sprintf("it waits at most %s for its next turn", r.Timeout))
	add(r.FailsIfOutdated && request.IsScheduledRun(job), "it has if-outdated: Fail, and does not restart if its CronJob was changed or suspended")
	add(r.Group != "" && !u.hasJobsOf.Has(job.Namespace), "a newer Job of its group may supersede it")
	return risks
}

// hasUncountedEnd reports whether a running Job has a pod that it is losing or has lost, and whose end it has yet to count.
func (u *Usage) hasUncountedEnd(job *batchv1.Job) bool {
	if workload.IsWaiting(job) {
		return false
	}
	live := slices.DeleteFunc(slices.Clone(u.pods[job.UID]), func(p corev1.Pod) bool { return workload.IsTerminal(&p) })
	isDeleted := func(p corev1.Pod) bool { return p.DeletionTimestamp != nil }
	lacksPod := u.knowsPodsOf(job) && len(live) < int(job.Status.Active)
	return lacksPod || slices.ContainsFunc(live, isDeleted) || ptr.Deref(job.Status.Terminating, 0) > 0
}

// successorOf returns the newest Job of a Job's supersede group, unless that is the Job itself.
func (u *Usage) successorOf(job *batchv1.Job) *batchv1.Job {
	group := protocol.JobGroup(job)
	if group == "" {
		return nil
	}
	newest := job
	for _, other := range u.Jobs {
		if protocol.JobGroup(other) == group && groupMember(other).Competes() && groupMember(other).IsNewerThan(groupMember(newest)) {
			newest = other
		}
	}
	if newest.UID == job.UID {
		return nil
	}
	return newest
}

func groupMember(job *batchv1.Job) protocol.GroupMember {
	return protocol.GroupMember{Object: job, Request: request.FromJob(job), JobState: workload.StateOf(job)}
}
