package podstart

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/internal/protocol"
)

func TestOfJob_Progress(t *testing.T) {
	status := func(state corev1.ContainerState) []corev1.ContainerStatus {
		return []corev1.ContainerStatus{{Name: "c", State: state}}
	}
	running := status(corev1.ContainerState{Running: &corev1.ContainerStateRunning{}})
	failJob := func(rule batchv1.PodFailurePolicyRule) func(*batchv1.Job, *corev1.Pod) {
		rule.Action = batchv1.PodFailurePolicyActionFailJob
		return func(j *batchv1.Job, _ *corev1.Pod) {
			j.Spec.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{rule}}
		}
	}
	onCode := func(operator batchv1.PodFailurePolicyOnExitCodesOperator) batchv1.PodFailurePolicyRule {
		return batchv1.PodFailurePolicyRule{OnExitCodes: &batchv1.PodFailurePolicyOnExitCodesRequirement{Operator: operator, Values: []int32{42}}}
	}
	onDisruption := batchv1.PodFailurePolicyRule{OnPodConditions: []batchv1.PodFailurePolicyOnPodConditionsPattern{{Type: corev1.DisruptionTarget}}}
	// Each case changes a Job whose only pod can't pull its image.
	for name, c := range map[string]struct {
		change func(*batchv1.Job, *corev1.Pod)
		want   protocol.Progress
	}{
		"unchanged": {func(*batchv1.Job, *corev1.Pod) {}, protocol.Broken},
		"another container is running": {func(_ *batchv1.Job, p *corev1.Pod) {
			p.Status.ContainerStatuses = append(p.Status.ContainerStatuses, running...)
		}, protocol.Working},
		"an init container is running": {func(_ *batchv1.Job, p *corev1.Pod) { p.Status.InitContainerStatuses = running }, protocol.Preparing},
		"a sidecar is running": {func(_ *batchv1.Job, p *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{{Name: "c", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)}}
			p.Status.InitContainerStatuses = running
		}, protocol.Broken},
		"a failed pod is gone": {func(j *batchv1.Job, _ *corev1.Pod) { j.Status.Failed = 1 }, protocol.Retrying},
		"the pod failed before it started": {func(j *batchv1.Job, p *corev1.Pod) {
			j.Status.Failed = 1
			p.Status.Phase = corev1.PodFailed
			p.Status.ContainerStatuses = status(corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "ContainerStatusUnknown"}})
		}, protocol.Pending},
		"FailJob for one exit code":    {failJob(onCode(batchv1.PodFailurePolicyOnExitCodesOpIn)), protocol.Broken},
		"FailJob for other exit codes": {failJob(onCode(batchv1.PodFailurePolicyOnExitCodesOpNotIn)), protocol.Pending},
		"FailJob for disruptions":      {failJob(onDisruption), protocol.Broken},
	} {
		job := &batchv1.Job{}
		pod := corev1.Pod{Status: corev1.PodStatus{
			Phase: corev1.PodPending, ContainerStatuses: status(corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}}),
		}}
		c.change(job, &pod)
		if got := OfJob(job, []corev1.Pod{pod}).Progress; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

// The Job controller removes a failed pod's finalizer before it counts the pod. In between, a Job that has lost its
// node has neither a pod nor a failure, like one whose pod was rejected.
func TestOfJob_LostPodNotYetCounted(t *testing.T) {
	job := &batchv1.Job{}
	job.Status.UncountedTerminatedPods = &batchv1.UncountedTerminatedPods{Failed: []types.UID{"lost"}}
	if got := OfJob(job, nil); got.Progress != protocol.Retrying || !got.HasEndedPod {
		t.Errorf("got %+v", got)
	}
}

// A pod's failure is the Job's trouble only while the Job is running no container but a native sidecar.
func TestOfJob_Trouble(t *testing.T) {
	running := corev1.ContainerStatus{Name: "c", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}
	for name, c := range map[string]struct {
		change func(failing, other *corev1.Pod)
		want   protocol.Trouble
	}{
		"an earlier pod has succeeded": {func(_, _ *corev1.Pod) {}, protocol.FailingPod},
		"another pod is running": {func(_, other *corev1.Pod) {
			other.Status = corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{running}}
		}, protocol.NoTrouble},
		"an init container is running": {func(p, _ *corev1.Pod) { p.Status.InitContainerStatuses = []corev1.ContainerStatus{running} }, protocol.NoTrouble},
		"a sidecar is running": {func(p, _ *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{{Name: "c", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)}}
			p.Status.InitContainerStatuses = []corev1.ContainerStatus{running}
		}, protocol.FailingPod},
		"a crash loop":        {func(p, _ *corev1.Pod) { p.Status.ContainerStatuses[0].State.Waiting.Reason = "CrashLoopBackOff" }, protocol.NoTrouble},
		"all pods have ended": {func(p, _ *corev1.Pod) { p.Status.Phase = corev1.PodFailed }, protocol.NoPod},
	} {
		waiting := corev1.ContainerStatus{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}}}
		pods := []corev1.Pod{
			{Status: corev1.PodStatus{Phase: corev1.PodPending, ContainerStatuses: []corev1.ContainerStatus{waiting}}},
			{Status: corev1.PodStatus{Phase: corev1.PodSucceeded}},
		}
		c.change(&pods[0], &pods[1])
		if got := OfJob(&batchv1.Job{}, pods).Trouble; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
