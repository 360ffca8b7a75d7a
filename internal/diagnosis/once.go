package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// OnceNameShared is the reason of a warning about CronJobs that share a run-once name without declaring it.
const OnceNameShared = v1alpha1.ReasonOnceNameShared

// SharedOnceNames returns a warning for each run-once name that unsuspended CronJobs share, unless all of them declare that
// their work is the same.
func (u *Usage) SharedOnceNames() (found []Problem) {
	byName := map[string][]*batchv1.CronJob{}
	for _, cron := range u.CronJobs {
		isAllowed := u.Lock == nil || protocol.Allows(u.Lock.Spec, u.Key.Namespace, cron.Namespace)
		if name := workload.ScheduledWorkName(cron); name != "" && isAllowed {
			byName[name] = append(byName[name], cron)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all := byName[name]
		undeclared := slices.DeleteFunc(slices.Clone(all), workload.SharesWork)
		if len(all) < 2 || len(undeclared) == 0 {
			continue
		}
		message := fmt.Sprintf("%s share DistLock %s and the run-once name %q, so only one of them runs for each scheduled time. Skipped runs of %s fail",
			u.summarizeCronJobs(all), u.Key, name, u.summarizeCronJobs(undeclared))
		found = append(found, Problem{OnceNameShared, message, remedy.ShareOrRename.Text(v1alpha1.OnceAnnotation)})
	}
	return found
}

func (u *Usage) summarizeCronJobs(cronJobs []*batchv1.CronJob) string {
	var names []string
	for _, cron := range cronJobs {
		names = append(names, u.ObjectName("CronJob", cron))
	}
	slices.Sort(names)
	return Summarize(names)
}
