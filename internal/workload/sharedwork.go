package workload

// CronJobs with the same lock and run-once name share their records, so only one of them runs for each scheduled time. A
// supersede group has the same effect on waiting runs. That is intended for duplicates, as during a blue-green rollout. It
// loses work if someone has copied a CronJob for another task and kept the name. Nothing in two CronJobs tells these cases
// apart, so duplicates declare themselves.

import (
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// ScheduledWorkName returns the run-once name under which a CronJob records its runs, or "" if it has none or is suspended.
func ScheduledWorkName(cron *batchv1.CronJob) string {
	if ptr.Deref(cron.Spec.Suspend, false) {
		return ""
	}
	return RequestOfRuns(cron).Annotations[v1alpha1.OnceAnnotation]
}

// SharesWork reports whether a CronJob declares that a run of another CronJob can take the place of its own.
func SharesWork(cron *batchv1.CronJob) bool {
	return strings.EqualFold(strings.TrimSpace(cron.Annotations[v1alpha1.IfDoneAnnotation]), v1alpha1.SkipIfDone)
}
