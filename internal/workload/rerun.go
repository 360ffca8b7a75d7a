package workload

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
)

// omittedFromReruns are the options that would make a rerun give up, overtake a waiter or replace a newer run. A rerun is late
// in any case, so it waits its turn.
var omittedFromReruns = []string{
	v1alpha1.IfHeldAnnotation, v1alpha1.WaitTimeoutAnnotation, v1alpha1.AheadAnnotation,
	v1alpha1.SupersedeAnnotation, v1alpha1.SupersedeRunningAnnotation,
}

// NewRerun returns a Job that repeats a CronJob's run for a scheduled time, from the current template. Each call gives it
// another name.
func NewRerun(cron *batchv1.CronJob, scheduled time.Time) *batchv1.Job {
	template := cron.Spec.JobTemplate.DeepCopy()
	job := &batchv1.Job{Spec: template.Spec, ObjectMeta: metav1.ObjectMeta{
		Namespace: cron.Namespace, Name: rerunName(cron, scheduled), Labels: template.Labels, Annotations: template.Annotations,
		OwnerReferences: []metav1.OwnerReference{{
			APIVersion: batchv1.SchemeGroupVersion.String(), Kind: "CronJob", Name: cron.Name, UID: cron.UID, Controller: new(true),
		}},
	}}
	request.MarkRerun(&job.ObjectMeta, scheduled)
	maps.Copy(job.Annotations, RequestOfRuns(cron).Annotations)
	for _, key := range omittedFromReruns {
		removeOption(job, key)
	}
	return job
}

// SetDuringPause lets a new rerun pass the pause with an ID, instead of any pause that its CronJob names.
func SetDuringPause(rerun *batchv1.Job, id string) {
	removeOption(rerun, v1alpha1.DuringPauseAnnotation)
	rerun.Annotations[v1alpha1.DuringPauseAnnotation] = id
}

// removeOption removes a request annotation from a new run, with the copies from which the gate would restore it.
func removeOption(run *batchv1.Job, key string) {
	delete(run.Annotations, key)
	delete(run.Spec.Template.Annotations, key)
	delete(run.Spec.Template.Annotations, v1alpha1.CronJobCopyPrefix+key)
	delete(run.Spec.Template.Annotations, overriddenKey(key))
}

// rerunName ends with the scheduled minutes, as the name of a scheduled run does. It shortens the CronJob's name so that
// the result fits a label, and also the host name of an indexed pod.
func rerunName(cron *batchv1.CronJob, scheduled time.Time) string {
	suffix := fmt.Sprintf("-rerun-%s-%d", rand.String(5), scheduled.Unix()/60)
	room := validation.DNS1123LabelMaxLength - len(suffix)
	if spec := &cron.Spec.JobTemplate.Spec; ptr.Deref(spec.CompletionMode, "") == batchv1.IndexedCompletion {
		room -= len(fmt.Sprintf("-%d", ptr.Deref(spec.Completions, 1)))
	}
	return strings.TrimRight(cron.Name[:min(room, len(cron.Name))], ".-") + suffix
}

// rerunSuffix has the alphabet of rand.String, which lacks vowels, so that it matches no word.
var rerunSuffix = regexp.MustCompile(`-rerun-[bcdfghjklmnpqrstvwxz2456789]{5}-\d+$`)

// IsRerunName reports whether a name ends like those that NewRerun gives. It serves the history, which has only names.
func IsRerunName(name string) bool { return rerunSuffix.MatchString(name) }
