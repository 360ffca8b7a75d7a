package admin

// A rerun waits its turn. This file checks what that means before one is created: which pauses it waits for, and which scheduled
// runs can be lost behind it.

import (
	"context"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/evidence"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// checkLocks fails if the cooldowns of some reruns would cancel a scheduled run of their CronJobs, and otherwise prints the warnings.
func (r *rerunner) checkLocks(ctx context.Context, cronJobs []*batchv1.CronJob, reruns []*batchv1.Job) error {
	rerunsOn := map[types.NamespacedName]int{}
	for _, job := range reruns {
		for _, key := range workload.LocksNamedBy(job) {
			rerunsOn[key]++
		}
	}
	for _, cronJob := range cronJobs {
		for _, key := range workload.LocksNamedBy(cronJob) {
			if err := r.checkCooldown(ctx, cronJob, key, rerunsOn[key]); err != nil {
				return err
			}
		}
	}
	r.warnOfPauses(ctx, reruns)
	r.warnOfLostRuns(ctx, cronJobs, sets.KeySet(rerunsOn))
	return nil
}

// checkCooldown fails if a number of reruns would keep a lock in cooldown until a CronJob's next run has given up.
func (r *rerunner) checkCooldown(ctx context.Context, cronJob *batchv1.CronJob, key types.NamespacedName, reruns int) error {
	scheduled := request.FromJob(workload.RequestOfRuns(cronJob))
	if !scheduled.Skip && scheduled.Timeout == 0 {
		return nil
	}
	lock, err := r.sources.lock(ctx, key)
	if err != nil || lock == nil || lock.Spec.MinHoldSeconds == 0 {
		return err
	}
	minHold := time.Duration(lock.Spec.MinHoldSeconds) * time.Second
	earliest, latest := nextGrant(lock, r.cluster.Clock.Now())
	next := evidence.NextRun(cronJob, r.timeZone, earliest)
	lastCooldownEnd := latest.Add(time.Duration(reruns) * minHold)
	if next.IsZero() || !next.Add(scheduled.Timeout).Before(lastCooldownEnd) {
		return nil
	}
	return cli.ExitWith(cli.ExitFailed, "no Job was created, because a rerun starts the cooldown of DistLock %q, which would cancel the run of CronJob %q at %s. %s",
		lock.Name, cronJob.Name, inUTC(next), r.remedyForCooldown(lock))
}

func (r *rerunner) remedyForCooldown(lock *v1alpha1.DistLock) string {
	if parent := protocol.ParentRef(lock); parent != nil {
		return remedy.SuspendCooldownOfKey.Text(parent.Name)
	}
	return r.cluster.Qualify(remedy.SuspendCooldown.Text(lock.Spec.MinHoldSeconds, lock.Namespace, lock.Name))
}

// nextGrant returns bounds on when the minimum hold time of a lock lets it be granted again.
func nextGrant(lock *v1alpha1.DistLock, now time.Time) (earliest, latest time.Time) {
	cooldownEnd := inspect.CooldownEnd(lock)
	if lock.Status.ClosedSeconds > 0 && cooldownEnd.IsZero() {
		return now, now.Add(time.Duration(lock.Status.ClosedSeconds) * time.Second)
	}
	ends := []time.Time{now, cooldownEnd}
	for _, h := range lock.Status.Holders {
		if !protocol.IsPauseHold(h) {
			ends = append(ends, h.AcquireTime.Add(time.Duration(lock.Spec.MinHoldSeconds)*time.Second))
		}
	}
	end := slices.MaxFunc(ends, time.Time.Compare)
	return end, end
}

// warnOfPauses names each pause that blocks one of some Jobs, and says if the one in --during-pause does not exist.
func (r *rerunner) warnOfPauses(ctx context.Context, jobs []*batchv1.Job) {
	named := sets.New[string]()
	for _, job := range jobs {
		passed := protocol.NamedPause(request.FromJob(job))
		for _, key := range workload.LocksNamedBy(job) {
			lock, _ := r.sources.lock(ctx, key) // a warning is optional
			if r.duringPause != "" && lock != nil && !slices.Contains(pausesOf(lock), passed) {
				r.cluster.Infof("DistLock %q has no pause %q, so --during-pause has no effect for now", key.Name, r.duringPause)
			}
			for _, pause := range pausesOf(lock) {
				if pause != passed && !named.Has(pause) {
					r.warnOfPause(job, key, protocol.PauseID(key.Name, pause))
					named.Insert(pause)
				}
			}
		}
	}
}

func (r *rerunner) warnOfPause(job *batchv1.Job, lock types.NamespacedName, id string) {
	advice := ""
	if name := workload.LockNamedBy(job); name == lock.Name && r.duringPause == "" { // only one lock in this namespace allows that
		advice = ". To let one time pass it, delete its waiting Job, and then rerun only that time, with --scheduled and --during-pause=" + id
	}
	r.cluster.Infof("DistLock %q is paused, so the work waits until the pause %q has ended%s", lock.Name, id, advice)
}

// pausesOf returns the names of the claims that pause a lock, which can be nil.
func pausesOf(lock *v1alpha1.DistLock) (names []string) {
	if lock == nil {
		return nil
	}
	for _, h := range lock.Status.Holders {
		if protocol.IsPauseHold(h) {
			names = append(names, h.Ref.Name)
		}
	}
	for _, w := range lock.Status.Queue {
		if protocol.IsPauseWaiter(w) {
			names = append(names, w.Ref.Name)
		}
	}
	return names
}

// warnOfLostRuns names the CronJobs that can lose scheduled runs while reruns occupy some locks. own are those of the reruns.
func (r *rerunner) warnOfLostRuns(ctx context.Context, own []*batchv1.CronJob, locks sets.Set[types.NamespacedName]) {
	if locks.Len() == 0 {
		return
	}
	c := r.cluster
	all, _ := inspect.List[*batchv1.CronJob](ctx, c, &batchv1.CronJobList{}, nil, c.NamespaceOption(false)) // a warning is optional
	scheduled := slices.DeleteFunc(slices.Concat(own, all), func(cronJob *batchv1.CronJob) bool { return ptr.Deref(cronJob.Spec.Suspend, false) })
	atRisk := sets.New[string]()
	for _, cronJob := range scheduled {
		if why := whyRunsAreLost(cronJob); why != "" && locks.HasAny(workload.LocksNamedBy(cronJob)...) {
			atRisk.Insert("CronJob/" + cronJob.Name + " (" + why + ")")
		}
	}
	if atRisk.Len() > 0 {
		c.Infof("while a rerun waits for its lock or holds it, scheduled runs of %s can be lost. To make up for them afterwards, use rerun with --since",
			strings.Join(sets.List(atRisk), ", "))
	}
}

// whyRunsAreLost returns the setting with which a CronJob loses runs while its lock is busy, or "".
func whyRunsAreLost(cronJob *batchv1.CronJob) string {
	switch scheduled := request.FromJob(workload.RequestOfRuns(cronJob)); {
	case scheduled.Skip:
		return "if-held: Skip"
	case scheduled.Timeout > 0:
		return "wait-timeout"
	case scheduled.Group != "":
		return "supersede"
	case cronJob.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent:
		return "concurrencyPolicy: Forbid"
	}
	return ""
}
