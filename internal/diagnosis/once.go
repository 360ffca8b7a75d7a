package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
)

// OnceNameShared is the reason of a warning about CronJobs that appear to do different work under one run-once name.
const OnceNameShared = "OnceNameShared"

// SharedOnceNames returns a warning for each run-once name that unsuspended CronJobs with different pod specs share. That
// happens if someone copies a CronJob for other work. Identical CronJobs lose no work, whichever of them runs.
func (u *Usage) SharedOnceNames() (found []Problem) {
	byName := map[string][]*batchv1.CronJob{}
	for _, cron := range u.CronJobs {
		name := workload.RequestOfRuns(cron).Annotations[v1alpha1.OnceAnnotation]
		if name != "" && !ptr.Deref(cron.Spec.Suspend, false) {
			byName[name] = append(byName[name], cron)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if haveSamePodSpec(byName[name]) {
			continue
		}
		var cronJobs []string
		for _, cron := range byName[name] {
			cronJobs = append(cronJobs, u.ObjectName("CronJob", cron))
		}
		slices.Sort(cronJobs)
		message := fmt.Sprintf("%s have different pod specs, but share DistLock %s and the run-once name %q, so only one of them runs for each scheduled time",
			Summarize(cronJobs), u.Key, name)
		found = append(found, Problem{OnceNameShared, message, remedy.RenameOnce.Text()})
	}
	return found
}

// haveSamePodSpec reports whether the runs of all the CronJobs get the same pod spec.
func haveSamePodSpec(cronJobs []*batchv1.CronJob) bool {
	first := &cronJobs[0].Spec.JobTemplate.Spec.Template.Spec
	return !slices.ContainsFunc(cronJobs[1:], func(cron *batchv1.CronJob) bool {
		return !equality.Semantic.DeepEqual(first, &cron.Spec.JobTemplate.Spec.Template.Spec)
	})
}
