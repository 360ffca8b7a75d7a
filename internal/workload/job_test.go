package workload

import (
	"slices"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Every fact holds for a waiting scheduled run that the gate has missed, and each change ends some of them. The facts
// decide which Jobs are adopted or deleted.
func TestJobFacts_Table(t *testing.T) {
	facts := map[string]func(*batchv1.Job) bool{
		"active":       IsActive,
		"waiting":      IsWaiting,
		"backlog":      IsInBacklog,
		"unstarted":    IsUnstartedScheduledRun,
		"unguarded":    IsUnguarded,
		"controllable": func(j *batchv1.Job) bool { return ValidateControl(j) == nil },
	}
	failed := []batchv1.JobCondition{{Type: batchv1.JobFailed, Status: corev1.ConditionTrue}}
	token := map[string]string{v1alpha1.TokenAnnotation: "7"}
	for name, c := range map[string]struct {
		change func(*batchv1.Job)
		ends   []string
	}{
		"unchanged":        {change: func(*batchv1.Job) {}},
		"deleted":          {change: func(j *batchv1.Job) { j.DeletionTimestamp = new(metav1.Now()) }, ends: []string{"active", "waiting", "backlog"}},
		"failed":           {change: func(j *batchv1.Job) { j.Status.Conditions = failed }, ends: []string{"active", "waiting", "backlog"}},
		"resumed":          {change: func(j *batchv1.Job) { j.Spec.Suspend = nil }, ends: []string{"waiting", "backlog"}},
		"no CronJob":       {change: func(j *batchv1.Job) { j.OwnerReferences = nil }, ends: []string{"backlog", "unstarted"}},
		"timeout":          {change: func(j *batchv1.Job) { j.Annotations[v1alpha1.WaitTimeoutAnnotation] = "1m" }, ends: []string{"backlog"}},
		"has started":      {change: func(j *batchv1.Job) { j.Status.StartTime = new(metav1.Now()) }, ends: []string{"unstarted"}},
		"has held a lock":  {change: func(j *batchv1.Job) { j.Spec.Template.Annotations = token }, ends: []string{"unstarted"}},
		"gated":            {change: func(j *batchv1.Job) { j.Labels[v1alpha1.GatedLabel] = "true" }, ends: []string{"unguarded"}},
		"no lock":          {change: func(j *batchv1.Job) { delete(j.Annotations, v1alpha1.LockAnnotation) }, ends: []string{"unguarded"}},
		"manual selector":  {change: func(j *batchv1.Job) { j.Spec.ManualSelector = new(true) }, ends: []string{"controllable"}},
		"other controller": {change: func(j *batchv1.Job) { j.Spec.ManagedBy = new("example.com/other") }, ends: []string{"controllable"}},
		"queued in Kueue":  {change: func(j *batchv1.Job) { j.Labels["kueue.x-k8s.io/queue-name"] = "batch" }, ends: []string{"controllable"}},
	} {
		job := &batchv1.Job{Spec: batchv1.JobSpec{Suspend: new(true)}}
		job.Labels = map[string]string{}
		job.Annotations = map[string]string{v1alpha1.LockAnnotation: "ledger", batchv1.CronJobScheduledTimestampAnnotation: "2026-01-05T14:00:00Z"}
		job.OwnerReferences = []metav1.OwnerReference{{APIVersion: "batch/v1", Kind: "CronJob", Name: "invoices", Controller: new(true)}}
		c.change(job)
		for fact, holds := range facts {
			if want := !slices.Contains(c.ends, fact); holds(job) != want {
				t.Errorf("%s: want %s to be %t", name, fact, want)
			}
		}
	}
}
