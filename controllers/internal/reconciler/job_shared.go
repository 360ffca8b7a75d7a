package reconciler

// A scheduled run is normally deleted if its lock has a record of its work, or if a newer Job supersedes it. The record or
// the newer Job may come from another CronJob, which was copied for other work and has kept the name. The deletion would then
// lose the run's work without a trace, so the run fails instead, unless its CronJob declares that the work is shared.
// A rerun, which would complete without its work, fails in the same case.
//
// A record does not say who has written it, so any other CronJob with the name counts. The CronJobs come from the cache,
// so a skip sends no request for them.

import (
	"context"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// +kubebuilder:rbac:groups=batch,resources=cronjobs,verbs=list;watch

// OnceIndex indexes the cached, unsuspended CronJobs by their lock and run-once name.
const OnceIndex = "distlock-once"

// OnceKeysOf computes the keys of OnceIndex.
func OnceKeysOf(o client.Object) []string {
	name := workload.ScheduledWorkName(o.(*batchv1.CronJob))
	locks := workload.LocksNamedBy(o)
	if name == "" || len(locks) != 1 {
		return nil
	}
	return []string{onceKey(locks[0], name)}
}

func onceKey(lock types.NamespacedName, name string) string { return lock.String() + "/" + name }

// sharesWork is workload.SharesWork for the CronJob of a run. It is false if that CronJob is not cached.
func sharesWork(ctx context.Context, cache client.Reader, run *batchv1.Job) (bool, error) {
	key := types.NamespacedName{Namespace: run.Namespace, Name: request.CronJobOf(run).Name}
	var cron batchv1.CronJob
	if err := cache.Get(ctx, key, &cron, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); client.IgnoreNotFound(err) != nil {
		return false, fmt.Errorf("reading CronJob %s: %w", key, err)
	}
	return workload.SharesWork(&cron), nil
}

// explainSharedOnceName returns why a Job whose work is recorded must fail, or "" if it can be skipped.
func explainSharedOnceName(ctx context.Context, cache client.Reader, d *decision, job *batchv1.Job) (string, error) {
	isForScheduledTime := request.CronJobOf(job) != nil && !request.WorkTime(job).IsZero()
	if !isForScheduledTime {
		return "", nil
	}
	if shared, err := sharesWork(ctx, cache, job); shared || err != nil {
		return "", err
	}
	other, err := describeOtherCronJob(ctx, cache, d, job)
	if other == "" {
		return "", err
	}
	return fmt.Sprintf("did not run, because DistLock %s has a record for its scheduled time, and %s also has %s: %q. %s",
		request.LockOf(job), other, v1alpha1.OnceAnnotation, job.Annotations[v1alpha1.OnceAnnotation], remedy.ShareOrRename.Text(v1alpha1.OnceAnnotation)), nil
}

// describeOtherCronJob describes another CronJob that can record work under the run-once name of a run, or returns
// "" if there is none. It reveals no name from another namespace.
func describeOtherCronJob(ctx context.Context, cache client.Reader, d *decision, run *batchv1.Job) (string, error) {
	var cronJobs batchv1.CronJobList
	withName := client.MatchingFields{OnceIndex: onceKey(d.Key, run.Annotations[v1alpha1.OnceAnnotation])}
	if err := cache.List(ctx, &cronJobs, withName, client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err != nil {
		return "", fmt.Errorf("listing the CronJobs of DistLock %s: %w", d.Key, err)
	}
	var other string
	for i := range cronJobs.Items {
		cron := &cronJobs.Items[i]
		if cron.Namespace == run.Namespace && cron.Name != request.CronJobOf(run).Name {
			return "CronJob " + cron.Name, nil
		}
		if cron.Namespace != run.Namespace && protocol.Allows(d.State.Spec, d.Key.Namespace, cron.Namespace) {
			other = "a CronJob in another namespace"
		}
	}
	return other, nil
}

// supersessionLosesWork reports whether a waiting Job must fail instead of being deleted, because its successor may do
// other work. CronJobs are compared by name, so that a recreated one still replaces its earlier runs.
func supersessionLosesWork(ctx context.Context, cache client.Reader, job *batchv1.Job, successor metav1.Object) (bool, error) {
	other := request.CronJobOf(successor)
	if !workload.IsUnstartedScheduledRun(job) || other == nil || other.Name == request.CronJobOf(job).Name {
		return false, nil
	}
	shared, err := sharesWork(ctx, cache, job)
	return !shared, err
}
