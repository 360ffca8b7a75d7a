package workload

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// progress is the part of protocol.StartingPods that says whether a Job can be stuck, and can yield.
type progress struct {
	fault                         protocol.Fault
	mayHaveWorked, failsIfRevoked bool
}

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
	broken := progress{fault: protocol.Broken}
	// Each case changes a Job whose only pod can't pull its image.
	for name, c := range map[string]struct {
		change func(*batchv1.Job, *corev1.Pod)
		want   progress
	}{
		"unchanged": {func(*batchv1.Job, *corev1.Pod) {}, broken},
		"another container is running": {func(_ *batchv1.Job, p *corev1.Pod) {
			p.Status.ContainerStatuses = append(p.Status.ContainerStatuses, running...)
		}, progress{mayHaveWorked: true}},
		"an init container is running": {func(_ *batchv1.Job, p *corev1.Pod) { p.Status.InitContainerStatuses = running }, progress{}},
		"a sidecar is running": {func(_ *batchv1.Job, p *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{{Name: "c", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)}}
			p.Status.InitContainerStatuses = running
		}, broken},
		"a failed pod is gone": {func(j *batchv1.Job, _ *corev1.Pod) { j.Status.Failed = 1 }, progress{fault: protocol.Broken, mayHaveWorked: true}},
		"a pod of an earlier hold has failed": {func(j *batchv1.Job, _ *corev1.Pod) {
			j.Status.Failed = 1
			j.Annotations = map[string]string{v1alpha1.EarlierPodsAnnotation: "1"}
		}, broken},
		"the pod failed before it started": {func(j *batchv1.Job, p *corev1.Pod) {
			j.Status.Failed = 1
			p.Status.Phase = corev1.PodFailed
			p.Status.ContainerStatuses = status(corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "ContainerStatusUnknown"}})
		}, broken},
		"FailJob for one exit code":    {failJob(onCode(batchv1.PodFailurePolicyOnExitCodesOpIn)), broken},
		"FailJob for other exit codes": {failJob(onCode(batchv1.PodFailurePolicyOnExitCodesOpNotIn)), progress{fault: protocol.Broken, failsIfRevoked: true}},
		"FailJob for disruptions":      {failJob(onDisruption), broken},
	} {
		job := &batchv1.Job{}
		pod := corev1.Pod{Status: corev1.PodStatus{
			Phase: corev1.PodPending, ContainerStatuses: status(corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}}),
		}}
		c.change(job, &pod)
		start := PodsOf(job, pod).Start(WatchedStart{})
		if got := (progress{start.Fault, start.MayHaveWorked, start.FailsIfRevoked}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// The Job controller removes a failed pod's finalizer before it counts the pod. In between, a Job that has lost its
// node has neither a pod nor a failure, like one whose pod was rejected.
func TestOfJob_LostPodNotYetCounted(t *testing.T) {
	job := &batchv1.Job{}
	job.Status.UncountedTerminatedPods = &batchv1.UncountedTerminatedPods{Failed: []types.UID{"lost"}}
	if got := PodsOf(job).Start(WatchedStart{}); !got.MayHaveWorked || !got.SinceIsObserved {
		t.Errorf("got %+v", got)
	}
}

// A pod's failure is the Job's fault only while the Job is running no container but a native sidecar.
func TestOfJob_Fault(t *testing.T) {
	running := corev1.ContainerStatus{Name: "c", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}
	for name, c := range map[string]struct {
		change func(failing, other *corev1.Pod)
		want   protocol.Fault
	}{
		"an earlier pod has succeeded": {func(_, _ *corev1.Pod) {}, protocol.Broken},
		"another pod is running": {func(_, other *corev1.Pod) {
			other.Status = corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{running}}
		}, protocol.NoFault},
		"an init container is running": {func(p, _ *corev1.Pod) { p.Status.InitContainerStatuses = []corev1.ContainerStatus{running} }, protocol.NoFault},
		"a sidecar is running": {func(p, _ *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{{Name: "c", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)}}
			p.Status.InitContainerStatuses = []corev1.ContainerStatus{running}
		}, protocol.Broken},
		"a crash loop": {func(p, _ *corev1.Pod) {
			p.Status.ContainerStatuses[0].State.Waiting.Reason = "CrashLoopBackOff"
			p.Status.ContainerStatuses[0].LastTerminationState.Terminated = &corev1.ContainerStateTerminated{ExitCode: 1}
		}, protocol.NoFault},
		"a volume is missing": {func(p, _ *corev1.Pod) { p.Status.ContainerStatuses[0].State.Waiting.Reason = "ContainerCreating" }, protocol.Slow},
		"all pods have ended": {func(p, _ *corev1.Pod) { p.Status.Phase = corev1.PodFailed }, protocol.Broken},
	} {
		waiting := corev1.ContainerStatus{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ErrImagePull"}}}
		pods := []corev1.Pod{
			{Status: corev1.PodStatus{Phase: corev1.PodPending, ContainerStatuses: []corev1.ContainerStatus{waiting}}},
			{Status: corev1.PodStatus{Phase: corev1.PodSucceeded}},
		}
		c.change(&pods[0], &pods[1])
		if got := PodsOf(&batchv1.Job{}, pods...).Start(WatchedStart{}).Fault; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

// The time comes from the pods. An observer's own times count only if a pod can be gone without a record.
func TestOfJob_Since(t *testing.T) {
	at := func(minute int) metav1.Time { return metav1.Unix(1_000_000+int64(minute)*60, 0) }
	exited := func(name string, minute int) []corev1.ContainerStatus {
		return []corev1.ContainerStatus{{Name: name, State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{FinishedAt: at(minute)}}}}
	}
	pod := func(created int, status corev1.PodStatus) corev1.Pod {
		sidecar := corev1.Container{Name: "sidecar", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)}
		return corev1.Pod{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: at(created)}, Spec: corev1.PodSpec{InitContainers: []corev1.Container{sidecar}}, Status: status}
	}
	pending := corev1.PodStatus{Phase: corev1.PodPending}
	succeeded := pod(1, corev1.PodStatus{Phase: corev1.PodSucceeded, ContainerStatuses: exited("main", 7)})
	failed := pod(1, corev1.PodStatus{Phase: corev1.PodFailed, ContainerStatuses: exited("main", 7)})
	ignoreRule := &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{{Action: batchv1.PodFailurePolicyActionIgnore}}}
	for name, c := range map[string]struct {
		job  batchv1.Job
		pods []corev1.Pod
		want int
	}{
		"the newest pod":              {pods: []corev1.Pod{pod(5, pending), pod(2, pending)}, want: 5},
		"an init container":           {pods: []corev1.Pod{pod(1, corev1.PodStatus{InitContainerStatuses: exited("init", 9)})}, want: 9},
		"a sidecar":                   {pods: []corev1.Pod{pod(1, corev1.PodStatus{InitContainerStatuses: exited("sidecar", 9)})}, want: 1},
		"no pod after a success":      {job: batchv1.Job{Status: batchv1.JobStatus{Succeeded: 1}}, pods: []corev1.Pod{succeeded}, want: 7},
		"no pod after a failure":      {job: batchv1.Job{Status: batchv1.JobStatus{Failed: 1}}, pods: []corev1.Pod{failed}, want: 17},
		"a replacement":               {job: batchv1.Job{Status: batchv1.JobStatus{Failed: 1}}, pods: []corev1.Pod{failed, pod(8, pending)}, want: 8},
		"a failed pod is gone":        {job: batchv1.Job{Status: batchv1.JobStatus{Failed: 1}}, want: 40},
		"no pod under an Ignore rule": {job: batchv1.Job{Spec: batchv1.JobSpec{PodFailurePolicy: ignoreRule}}, want: 30},
		"a loss that is not noticed":  {job: batchv1.Job{Status: batchv1.JobStatus{Active: 1}}, want: 60},
	} {
		got := PodsOf(&c.job, c.pods...).Start(WatchedStart{Since: at(30).Time, Now: at(60).Time}).Since
		if late := got.Sub(at(c.want).Time); late < 0 || late > time.Second {
			t.Errorf("%s: got minute %.1f, want %d", name, got.Sub(at(0).Time).Minutes(), c.want)
		}
	}
}

// A pod's wait for a node ends when it is scheduled.
func TestOfJob_Placed(t *testing.T) {
	scheduled := corev1.PodCondition{Type: corev1.PodScheduled, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Unix(1000, 0)}
	pod := corev1.Pod{Status: corev1.PodStatus{Conditions: []corev1.PodCondition{scheduled}}}
	if got := PodsOf(&batchv1.Job{}, pod).Start(WatchedStart{}).Placed; got.Unix() != 1001 {
		t.Errorf("got %d", got.Unix())
	}
}
