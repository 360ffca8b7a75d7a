package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// MinBacklog is the number of a CronJob's waiting runs from which they are a problem.
const MinBacklog = 10

// backlogs reports the CronJobs whose waiting runs accumulate. Clearing and preventing that are separate problems, so
// that each ends with its command.
func (u *Usage) backlogs() (found []Problem) {
	waiting := map[string][]*batchv1.Job{}
	for _, j := range u.Jobs {
		if workload.IsInBacklog(j) {
			name := workload.CronJobName(j, u.Key.Namespace)
			waiting[name] = append(waiting[name], j)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(waiting)) {
		runs := waiting[name]
		if len(runs) < MinBacklog {
			continue
		}
		message := fmt.Sprintf("%d runs of CronJob %s are waiting for DistLock %s, and come before any later request", len(runs), name, u.Key)
		found = append(found, Problem{Backlog, message, remedy.ClearBacklog.Text(u.Key.Namespace, u.Key.Name, name)})
		bounded := slices.ContainsFunc(u.CronJobs, func(cron *batchv1.CronJob) bool {
			return metav1.IsControlledBy(runs[0], cron) && boundsBacklog(cron)
		})
		if !bounded {
			message = fmt.Sprintf("CronJob %s adds a waiting run at each scheduled time, without a limit", name)
			found = append(found, Problem{BacklogUnbounded, message, remedy.BoundBacklog.Text(runs[0].Namespace, request.CronJobOf(runs[0]).Name)})
		}
	}
	return found
}

func boundsBacklog(cron *batchv1.CronJob) bool {
	r := request.FromJob(workload.RequestOfRuns(cron))
	return cron.Spec.ConcurrencyPolicy == batchv1.ForbidConcurrent || r.Timeout > 0 || r.Skip || r.Group != ""
}
