package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// OnceNameShared is the reason of a warning about CronJobs that appear to do different work under one run-once name.
const OnceNameShared = v1alpha1.ReasonOnceNameShared

// SharedOnceNames returns a warning for each run-once name that unsuspended CronJobs with different work share. That
// happens if someone copies a CronJob for other work. Duplicates lose no work, whichever of them runs.
func (u *Usage) SharedOnceNames() (found []Problem) {
	byName := map[string][]*batchv1.CronJob{}
	for _, cron := range u.CronJobs {
		if name := workload.ScheduledWorkName(cron); name != "" {
			byName[name] = append(byName[name], cron)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if allDoSameWork(byName[name]) {
			continue
		}
		var cronJobs []string
		for _, cron := range byName[name] {
			cronJobs = append(cronJobs, u.ObjectName("CronJob", cron))
		}
		slices.Sort(cronJobs)
		message := fmt.Sprintf("%s do different work, but share DistLock %s and the run-once name %q, so only one of them runs for each scheduled time",
			Summarize(cronJobs), u.Key, name)
		found = append(found, Problem{OnceNameShared, message, remedy.RenameOnce.Text()})
	}
	return found
}

func allDoSameWork(cronJobs []*batchv1.CronJob) bool {
	return !slices.ContainsFunc(cronJobs[1:], func(cron *batchv1.CronJob) bool { return !workload.DoSameWork(cronJobs[0], cron) })
}
