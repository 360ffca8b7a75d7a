package reconciler

// A scheduled run is normally deleted if its lock has a record of its work. That record may come from another CronJob, which
// was copied for other work and has kept the run-once name. The deletion would then lose the run's work without a trace, so
// the run fails instead. A record does not say who has written it, so this file compares the CronJobs.

import (
	"context"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// maxCronJobListTime is how long the list of a namespace's CronJobs may delay a lock.
const maxCronJobListTime = 3 * time.Second

// findOtherWork returns the CronJob whose other work may be recorded under the name of a scheduled run, or "". If the
// CronJobs can't be listed, the record counts as the run's own.
func findOtherWork(ctx context.Context, live client.Reader, run *batchv1.Job) string {
	if !request.IsScheduledRun(run) {
		return ""
	}
	inTime, cancel := context.WithTimeout(ctx, maxCronJobListTime)
	defer cancel()
	var cronJobs batchv1.CronJobList
	if err := live.List(inTime, &cronJobs, client.InNamespace(run.Namespace)); err != nil {
		log.FromContext(ctx).Error(err, "can't determine whether another CronJob shares a run's run-once name; skipping the run", "job", run.Name)
		return ""
	}
	return workload.OtherWorkWithNameOf(run, cronJobs.Items)
}

// checkRecordIsOwn returns the reason and the message for a Job whose work is recorded. skipped is the usual message.
func checkRecordIsOwn(ctx context.Context, live client.Reader, job *batchv1.Job, skipped string) (reason, message string) {
	if other := findOtherWork(ctx, live, job); other != "" {
		return v1alpha1.ReasonOnceNameShared, sharedNameMessage(job, other)
	}
	return v1alpha1.ReasonAlreadyDone, skipped
}

// sharedNameMessage says why a run fails with v1alpha1.ReasonOnceNameShared.
func sharedNameMessage(run *batchv1.Job, otherCronJob string) string {
	return fmt.Sprintf("did not run, because DistLock %s has a record for its scheduled time, but CronJob %s does other work with the same %s: %q. %s",
		request.LockOf(run), otherCronJob, v1alpha1.OnceAnnotation, run.Annotations[v1alpha1.OnceAnnotation], remedy.RenameOnce.Text())
}
