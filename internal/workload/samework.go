package workload

// CronJobs with the same lock and run-once name share their records, so only one of them runs for each scheduled time. That
// is intended for duplicates, as during a blue-green rollout. It loses work if someone has copied a CronJob for another
// task and kept the name. This file tells the two cases apart, for the controller and for doctor.

import (
	"cmp"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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

// OtherWorkWithNameOf returns the name of a CronJob that has the lock and the run-once name of a scheduled run, but does
// other work than the run's own CronJob. all are the CronJobs of the run's namespace. It returns "" if there is none.
func OtherWorkWithNameOf(run *batchv1.Job, all []batchv1.CronJob) string {
	own := slices.IndexFunc(all, func(cron batchv1.CronJob) bool { return metav1.IsControlledBy(run, &cron) })
	if own < 0 {
		return ""
	}
	for i := range all {
		other := &all[i]
		sameLock := slices.Equal(LocksNamedBy(other), LocksNamedBy(run))
		sameName := ScheduledWorkName(other) == run.Annotations[v1alpha1.OnceAnnotation]
		if sameLock && sameName && !DoSameWork(&all[own], other) {
			return other.Name
		}
	}
	return ""
}

// DoSameWork reports whether the containers of two CronJobs have the same commands, arguments and environments, and the same
// images apart from their registries and versions.
func DoSameWork(a, b *batchv1.CronJob) bool {
	first, second := &a.Spec.JobTemplate.Spec.Template.Spec, &b.Spec.JobTemplate.Spec.Template.Spec
	return slices.EqualFunc(first.InitContainers, second.InitContainers, isSameWork) && slices.EqualFunc(first.Containers, second.Containers, isSameWork)
}

func isSameWork(a, b corev1.Container) bool { return equality.Semantic.DeepEqual(workOf(a), workOf(b)) }

// workOf returns the fields of a container that determine its work.
func workOf(c corev1.Container) corev1.Container {
	env := slices.SortedStableFunc(slices.Values(c.Env), func(a, b corev1.EnvVar) int { return cmp.Compare(a.Name, b.Name) })
	return corev1.Container{Image: repositoryOf(c.Image), Command: c.Command, Args: c.Args, Env: env, EnvFrom: c.EnvFrom}
}

// repositoryOf returns an image reference without its registry, tag and digest.
func repositoryOf(image string) string {
	name, _, _ := strings.Cut(image, "@")
	host, path, hasPath := strings.Cut(name, "/")
	isRegistry := strings.ContainsAny(host, ".:") || host == "localhost"
	if hasPath && isRegistry {
		name = path
	}
	name, _, _ = strings.Cut(name, ":")
	return strings.TrimPrefix(name, "library/") // the implied path of a name such as busybox
}
