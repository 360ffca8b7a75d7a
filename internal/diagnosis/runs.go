package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// RunsWithoutLock returns the existing runs of a CronJob that do not request the lock because the CronJob did not, oldest
// first.
func (u *Usage) RunsWithoutLock(cron *batchv1.CronJob) []*batchv1.Job {
	return slices.DeleteFunc(workload.RunsOf(cron, u.runs), func(j *batchv1.Job) bool {
		choseOtherLock := j.Annotations["gate.distlock.dev/replaced-lock"] != ""
		return choseOtherLock || slices.Contains(workload.LocksNamedBy(j), u.Key)
	})
}

// Backlog returns the unfinished runs of a CronJob that request the lock. Holders come last, so that deleting the runs
// in order starts none of them. cronJob is NAME, or NAMESPACE/NAME outside the lock's namespace.
func (u *Usage) Backlog(cronJob string) []*batchv1.Job {
	var waiters, holders []*batchv1.Job
	for _, j := range u.Jobs {
		switch {
		case !workload.IsActive(j) || request.CronJobOf(j) == nil || workload.CronJobName(j, u.Key.Namespace) != cronJob:
		case u.isHolder(j):
			holders = append(holders, j)
		default:
			waiters = append(waiters, j)
		}
	}
	return append(waiters, holders...)
}

// WaitingRuns returns the scheduled runs in a Backlog that are waiting for the lock.
func (u *Usage) WaitingRuns(cronJob string) []*batchv1.Job {
	return slices.DeleteFunc(u.Backlog(cronJob), func(j *batchv1.Job) bool {
		return !request.IsScheduledRun(j) || !workload.IsWaiting(j) || u.isHolder(j)
	})
}

// WaitingRunsLike returns the WaitingRuns that have the CronJob and the pod spec of a scheduled run.
func (u *Usage) WaitingRunsLike(run *batchv1.Job) []*batchv1.Job {
	return slices.DeleteFunc(u.WaitingRuns(workload.CronJobName(run, u.Key.Namespace)), func(j *batchv1.Job) bool {
		return workload.PodSpecDigest(j) != workload.PodSpecDigest(run)
	})
}

func (u *Usage) isHolder(j *batchv1.Job) bool {
	_, holds := u.state().Hold(protocol.JobOwner(j.Name, j.UID))
	return holds
}

// activeRunsWithoutLock reports the unfinished runs that do not request the lock, although their CronJob does. The runs that wait
// for another lock are reported together.
func (u *Usage) activeRunsWithoutLock() (found []Problem) {
	for _, cron := range u.CronJobs {
		for _, j := range u.RunsWithoutLock(cron) {
			if workload.IsActive(j) {
				found = append(found, u.runWithoutLock(cron, j))
			}
		}
	}
	return Distinct(found)
}

func (u *Usage) runWithoutLock(cron *batchv1.CronJob, j *batchv1.Job) Problem {
	// At a lock that the CronJob still requests, the command would also delete its current runs.
	others := slices.DeleteFunc(workload.LocksNamedBy(j), func(l types.NamespacedName) bool { return slices.Contains(workload.LocksNamedBy(cron), l) })
	if len(others) > 0 && workload.IsWaiting(j) && request.IsScheduledRun(j) {
		other := others[0]
		message := fmt.Sprintf("%s requests DistLock %s, but some of its runs wait for DistLock %s instead", u.ObjectName("CronJob", cron), u.Key, other)
		return Problem{RunWithoutLock, message, remedy.DeleteBacklogAtOtherLock.Text(other.Namespace, other.Name, workload.CronJobName(j, other.Namespace))}
	}
	message := fmt.Sprintf("%s does not request DistLock %s as %s does, so it can overlap the lock's holders",
		u.ObjectName("Job", j), u.Key, u.ObjectName("CronJob", cron))
	return Problem{RunWithoutLock, message, remedy.DeleteRunWithoutLock.Text(j.Namespace, j.Name)}
}

// restartedJobs reports the unfinished Jobs that the lock's current limit has stopped before.
func (u *Usage) restartedJobs() []Problem {
	limit := u.Lock.Spec.MaxHoldSeconds
	if limit == nil {
		return nil
	}
	var names []string
	for _, j := range u.Jobs {
		if workload.ExceededMaxHold(j) == *limit {
			names = append(names, u.ObjectName("Job", j))
		}
	}
	if len(names) == 0 {
		return nil
	}
	message := fmt.Sprintf("DistLock %s has stopped and requeued %s after spec.maxHoldSeconds (%d), and does so each time",
		u.Key, Summarize(names), *limit)
	return []Problem{{MaxHoldExceeded, message, remedy.RaiseMaxHold.Text()}}
}

// yieldedJobs reports the Jobs that are waiting again because they could not start.
func (u *Usage) yieldedJobs() []Problem {
	var names []string
	var first *batchv1.Job
	for _, j := range u.Jobs {
		r := request.FromJob(j)
		waitsAgain := r.HasYielded() && r.Outdated == "" // an outdated run fails when its pods have terminated
		if workload.IsWaiting(j) && workload.StateOf(j).WasGranted && waitsAgain {
			names = append(names, u.ObjectName("Job", j))
			first = cmp.Or(first, j)
		}
	}
	if first == nil {
		return nil
	}
	message := fmt.Sprintf("DistLock %s has requeued %s, which could not start", u.Key, Summarize(names))
	return []Problem{{JobYielded, message, remedy.RepairYieldedJob.Text(first.Namespace, first.Name)}}
}

// Warnings returns the findings about a lock's requests that may be intended.
func (u *Usage) Warnings() (found []Problem) {
	for _, j := range u.Jobs {
		slots := j.Spec.Template.Annotations[v1alpha1.SlotAnnotation]
		running := workload.IsActive(j) && !workload.IsWaiting(j)
		hasSlots := u.Lock != nil && (len(u.Lock.Spec.Slots) > 0 || u.Lock.Spec.Hub != nil)
		if running && hasSlots {
			found = append(found, SharedSlots(j, slots)...)
		}
	}
	for _, cron := range u.CronJobs {
		found = append(found, u.failedRun(cron)...)
	}
	return slices.Concat(found, u.claimsRejectedAtHub(), u.holderLimit(), u.heldBackWarnings())
}

// holderLimit reports a lock whose next waiter would be granted if the lock could have more holders.
func (u *Usage) holderLimit() []Problem {
	s := u.state()
	if len(s.Status.Queue) == 0 || !s.IsBlockedByHolderLimit(s.Status.Queue[0]) {
		return nil
	}
	message := fmt.Sprintf("Requests are waiting for DistLock %s although it has free permits: %s", u.Key, AtHolderLimit().Text)
	return []Problem{{HolderLimit, message, remedy.DescribeLock.Text(u.Key.Namespace, u.Key.Name)}}
}

// SharedSlots returns the finding about a Job that runs more pods at once than it has slots, if it does. slots is a
// comma-separated list.
func SharedSlots(j *batchv1.Job, slots string) []Problem {
	pods := ptr.Deref(j.Spec.Parallelism, 1)
	pods = min(pods, ptr.Deref(j.Spec.Completions, pods))
	if slots == "" || int(pods) <= strings.Count(slots, ",")+1 {
		return nil
	}
	message := fmt.Sprintf("Job %s/%s runs %d parallel pods, which share DISTLOCK_SLOT=%s, because a lock counts Jobs, not pods", j.Namespace, j.Name, pods, slots)
	return []Problem{{SlotShared, message, remedy.RequestSlots.Text(pods)}}
}

// failedRun reports a CronJob whose last finished run was ended by a time limit.
func (u *Usage) failedRun(cron *batchv1.CronJob) []Problem {
	finished := slices.DeleteFunc(workload.RunsOf(cron, u.Jobs), func(j *batchv1.Job) bool { return workload.FinalCondition(j) == nil })
	if len(finished) == 0 || ptr.Deref(cron.Spec.Suspend, false) {
		return nil
	}
	last := finished[len(finished)-1]
	outcome := workload.FinalCondition(last)
	limit := map[string]string{
		v1alpha1.ReasonWaitTimeout:     "the CronJob's " + v1alpha1.WaitTimeoutAnnotation,
		v1alpha1.ReasonMaxHoldExceeded: "that limit of the lock",
	}[outcome.Reason]
	succeededSince := cron.Status.LastSuccessfulTime != nil && cron.Status.LastSuccessfulTime.After(outcome.LastTransitionTime.Time)
	if limit == "" || succeededSince {
		return nil
	}
	message := fmt.Sprintf("The last run of %s, %s, has failed: %s", u.ObjectName("CronJob", cron), last.Name, cmp.Or(outcome.Message, outcome.Reason))
	if couldNotStart := PastRunOf(last, last.Namespace).Detail != ""; couldNotStart {
		return []Problem{{RunFailed, message, remedy.RepairYieldedJob.Text(last.Namespace, last.Name)}}
	}
	return []Problem{{RunFailed, message, remedy.RaiseLimit.Text(limit)}}
}

// claimsRejectedAtHub reports the hub's last rejection of a waiting claim.
func (u *Usage) claimsRejectedAtHub() []Problem {
	for _, c := range u.Claims {
		if reason := ClaimWaitReason(c); reason.Cause == CauseHubRejected {
			message := fmt.Sprintf("The last report on %s is: %s", u.ObjectName("LockClaim", c), reason.Message)
			return []Problem{{HubRejected, message, remedy.FixAtHub.Text()}}
		}
	}
	return nil
}
