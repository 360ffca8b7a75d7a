package workload_test

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

func condition(kind batchv1.JobConditionType, reason string) []batchv1.JobCondition {
	return []batchv1.JobCondition{{Type: kind, Status: corev1.ConditionTrue, Reason: reason}}
}

func startedJob(completions *int32, status batchv1.JobStatus) *batchv1.Job {
	status.StartTime = &metav1.Time{}
	return &batchv1.Job{ObjectMeta: metav1.ObjectMeta{UID: "job"}, Spec: batchv1.JobSpec{Completions: completions}, Status: status}
}

func succeededPod(job *batchv1.Job, index string, edits ...func(*corev1.Pod)) corev1.Pod {
	pod := corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			UID: types.UID("pod" + index), Finalizers: []string{batchv1.JobTrackingFinalizer}, Annotations: map[string]string{batchv1.JobCompletionIndexAnnotation: index},
			OwnerReferences: []metav1.OwnerReference{{UID: job.UID, Controller: new(true)}},
		},
		Spec:   corev1.PodSpec{Containers: make([]corev1.Container, 1)},
		Status: corev1.PodStatus{Phase: corev1.PodSucceeded},
	}
	for _, edit := range edits {
		edit(&pod)
	}
	return pod
}

// Only the Job's status decides whether it can start a pod and whether its work has succeeded.
func TestVerdict_Outcome(t *testing.T) {
	one, two := new(int32(1)), new(int32(2))
	for name, c := range map[string]struct {
		completions *int32
		status      batchv1.JobStatus
		pods        protocol.PodOutlook
		succeeded   bool
	}{
		"running":                    {one, batchv1.JobStatus{Active: 1}, protocol.MayStartPods, false},
		"work queue with a success":  {nil, batchv1.JobStatus{Active: 1, Succeeded: 1}, protocol.MayStartPods, false},
		"success criteria met":       {one, batchv1.JobStatus{Succeeded: 1, Conditions: condition(batchv1.JobSuccessCriteriaMet, "")}, protocol.MayStartLatePods, true},
		"complete":                   {two, batchv1.JobStatus{Succeeded: 1, Conditions: condition(batchv1.JobComplete, "SuccessPolicy")}, protocol.NoMorePods, true},
		"scaled to no completions":   {new(int32(0)), batchv1.JobStatus{Conditions: condition(batchv1.JobComplete, "")}, protocol.NoMorePods, false},
		"skipped as already done":    {one, batchv1.JobStatus{Succeeded: 1, Conditions: condition(batchv1.JobComplete, v1alpha1.ReasonAlreadyDone)}, protocol.NoMorePods, false},
		"failing":                    {one, batchv1.JobStatus{Conditions: condition(batchv1.JobFailureTarget, "")}, protocol.MayStartLatePods, false},
		"failed with work left":      {two, batchv1.JobStatus{Succeeded: 1, Conditions: condition(batchv1.JobFailed, "")}, protocol.NoMorePods, false},
		"failed work queue":          {nil, batchv1.JobStatus{Succeeded: 1, Conditions: condition(batchv1.JobFailed, "")}, protocol.NoMorePods, false},
		"failed after all succeeded": {two, batchv1.JobStatus{Succeeded: 2, Conditions: condition(batchv1.JobFailed, "DeadlineExceeded")}, protocol.NoMorePods, true},
	} {
		job := startedJob(c.completions, c.status)
		if v := workload.StateOf(job, succeededPod(job, "0")); v.Pods != c.pods || v.Succeeded != c.succeeded {
			t.Errorf("%s: got %+v", name, v)
		}
	}
}

// A pod delays the stop of its Job only if the Job controller has yet to count its success.
func TestVerdict_UncountedPods(t *testing.T) {
	exited := func(code int32) func(*corev1.Pod) {
		return func(p *corev1.Pod) {
			p.Status = corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: code}}}}}
		}
	}
	single, queue := startedJob(new(int32(1)), batchv1.JobStatus{Active: 1}), startedJob(nil, batchv1.JobStatus{Active: 2})
	recorded := startedJob(new(int32(2)), batchv1.JobStatus{Active: 1, UncountedTerminatedPods: &batchv1.UncountedTerminatedPods{Succeeded: []types.UID{"pod0"}}})
	indexed := startedJob(new(int32(5)), batchv1.JobStatus{Active: 2, Succeeded: 3, CompletedIndexes: "0,2-3"})
	indexed.Spec.CompletionMode = new(batchv1.IndexedCompletion)
	for name, c := range map[string]struct {
		job                  *batchv1.Job
		pods                 []corev1.Pod
		counting, completing bool
	}{
		"succeeded":              {single, []corev1.Pod{succeededPod(single, "")}, true, true},
		"sidecar is stopping":    {single, []corev1.Pod{succeededPod(single, "", exited(0))}, true, true},
		"container failed":       {single, []corev1.Pod{succeededPod(single, "", exited(1))}, false, false},
		"no longer tracked":      {single, []corev1.Pod{succeededPod(single, "", func(p *corev1.Pod) { p.Finalizers = nil })}, false, false},
		"not owned":              {single, []corev1.Pod{succeededPod(single, "", func(p *corev1.Pod) { p.OwnerReferences = nil })}, false, false},
		"already recorded":       {recorded, []corev1.Pod{succeededPod(recorded, "0")}, false, false},
		"work queue, one of two": {queue, []corev1.Pod{succeededPod(queue, "0")}, true, false},
		"work queue, both":       {queue, []corev1.Pod{succeededPod(queue, "0"), succeededPod(queue, "1")}, true, true},
		"indexes not needed":     {indexed, []corev1.Pod{succeededPod(indexed, "0"), succeededPod(indexed, "3"), succeededPod(indexed, "5")}, false, false},
		"one index twice":        {indexed, []corev1.Pod{succeededPod(indexed, "1"), succeededPod(indexed, "1")}, true, false},
		"the last two indexes":   {indexed, []corev1.Pod{succeededPod(indexed, "1"), succeededPod(indexed, "4")}, true, true},
	} {
		v := workload.StateOf(c.job, c.pods...)
		if v.Counting != c.counting || v.Completing != c.completing || v.DefersStop(0) != c.counting || v.DefersStop(4*time.Second) != c.completing {
			t.Errorf("%s: got %+v", name, v)
		}
	}
}
