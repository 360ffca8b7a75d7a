package request

// A run is a Job from the template of a CronJob. There are three kinds:
//
//   - A scheduled run has a scheduled time, and its run-once work is that of this time.
//   - A manual run has no such time. It always runs, unless it has a run-once name of its own.
//   - A rerun is a manual run with a scheduled time. Only its run-once work is that of a scheduled run.

import (
	"strconv"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Annotations that Kubernetes sets on the Jobs of a CronJob.
const (
	scheduledAt = "batch.kubernetes.io/cronjob-scheduled-timestamp"
	instantiate = "cronjob.kubernetes.io/instantiate"
)

// manual is the value of instantiate in a manual run.
const manual = "manual"

// CronJobOf returns the CronJob that controls a Job, or nil.
func CronJobOf(job metav1.Object) *metav1.OwnerReference {
	if owner := metav1.GetControllerOfNoCopy(job); owner != nil && owner.Kind == "CronJob" {
		return owner
	}
	return nil
}

// IsScheduledRun reports whether a CronJob controls a Job and has created it on schedule. It is false for a rerun.
func IsScheduledRun(job metav1.Object) bool {
	return CronJobOf(job) != nil && job.GetAnnotations()[scheduledAt] != "" && !IsRerun(job)
}

// IsRerun reports whether a Job is a manual run with a scheduled time, which WorkTime returns. It need not have an owner.
func IsRerun(job metav1.Object) bool {
	a := job.GetAnnotations()
	return a[instantiate] == manual && a[scheduledAt] != ""
}

// ScheduledTime returns the time for which a CronJob has scheduled a Job, or zero if it is not a scheduled run.
func ScheduledTime(job metav1.Object) time.Time {
	if !IsScheduledRun(job) {
		return time.Time{}
	}
	return WorkTime(job)
}

// WorkTime returns the scheduled time whose work a Job does, or zero if it has no readable one. Unlike ScheduledTime, it
// also applies to a rerun, and to a run that has lost its owner.
func WorkTime(job metav1.Object) time.Time {
	return annotations(job.GetAnnotations()).scheduledTime()
}

// scheduledTime is in the time zone of its CronJob.
func (a annotations) scheduledTime() (at time.Time) {
	if a[scheduledAt] != "" {
		at, _ = time.Parse(time.RFC3339, a[scheduledAt])
	}
	return at
}

// MarkIfManual marks a run of a CronJob as manual unless it was scheduled, as the gate does.
func MarkIfManual(run *metav1.ObjectMeta) {
	if !metav1.HasAnnotation(*run, scheduledAt) {
		metav1.SetMetaDataAnnotation(run, instantiate, manual)
	}
}

// UnmarkScheduledRun removes the mark of a manual run from a Job that a CronJob has created on schedule, as the gate does. Such a
// run has the mark if its jobTemplate was copied from a manual run.
func UnmarkScheduledRun(run *metav1.ObjectMeta) {
	if metav1.HasAnnotation(*run, scheduledAt) && run.Annotations[instantiate] == manual {
		delete(run.Annotations, instantiate)
	}
}

// MarkOwnWork marks the run-once name of a manual run as its own, as the gate does. It leaves a Job with a scheduled time
// unchanged.
func MarkOwnWork(run *metav1.ObjectMeta) {
	if !metav1.HasAnnotation(*run, scheduledAt) {
		metav1.SetMetaDataAnnotation(run, v1alpha1.OwnOnceAnnotation, run.Annotations[v1alpha1.OnceAnnotation])
	}
}

// MarkRerun makes a new Job the rerun of a scheduled time.
func MarkRerun(run *metav1.ObjectMeta, scheduled time.Time) {
	metav1.SetMetaDataAnnotation(run, instantiate, manual)
	metav1.SetMetaDataAnnotation(run, scheduledAt, scheduled.UTC().Format(time.RFC3339))
}

// workOf returns the name of a Job's run-once work, or "". Annotations identify each kind of run, because an orphaned or
// restored Job has no owner.
func workOf(job metav1.Object) string {
	a := job.GetAnnotations()
	name := a[v1alpha1.OnceAnnotation]
	if name == "" {
		return ""
	}
	if at := WorkTime(job); !at.IsZero() {
		return name + "@" + strconv.FormatInt(at.Unix(), 10)
	}
	isManualRun := CronJobOf(job) != nil || a[instantiate] == manual
	if isManualRun && a[v1alpha1.OwnOnceAnnotation] != name {
		return ""
	}
	return name
}
