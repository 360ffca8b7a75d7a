package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// jobStep is an operation of a user or a kubelet. Pod operations apply to the first pod, by index and age,
// that they can apply to.
type jobStep string

const (
	resumeJob    jobStep = "resume"
	suspendJob   jobStep = "suspend"
	scaleToZero  jobStep = "scale to 0"
	scaleToOne   jobStep = "scale to 1"
	failJob      jobStep = "set FailureTarget"
	exitZero     jobStep = "a running pod exits with 0"
	exitOne      jobStep = "a running pod exits with 1"
	evictPod     jobStep = "evict a running pod"
	stopWithZero jobStep = "a deleted pod exits with 0"
	stopWith143  jobStep = "a deleted pod exits with 143"
	// blockUpdates makes a policy reject the removal of finalizers.
	blockUpdates jobStep = "block pod updates"
)

// jobScripts cover the behavior that the verdict on a Job relies on. Each begins with resumeJob.
var jobScripts = map[string]struct {
	shape jobShape
	steps []jobStep
}{
	"one pod":                  {jobShape{}, []jobStep{exitZero}},
	"completions":              {jobShape{parallelism: 2, completions: 3}, []jobStep{exitZero, exitZero, exitZero}},
	"retry":                    {jobShape{backoffLimit: 1}, []jobStep{exitOne, exitOne}},
	"scaled to zero":           {jobShape{}, []jobStep{scaleToZero, stopWithZero, scaleToOne, exitZero}},
	"suspended":                {jobShape{}, []jobStep{suspendJob, stopWithZero, resumeJob, exitZero}},
	"evicted, exits with zero": {jobShape{}, []jobStep{evictPod, stopWithZero}},
	"evicted and ignored":      {jobShape{ignoresDisruptions: true}, []jobStep{evictPod, stopWith143, exitZero}},
	"evicted, then suspended":  {jobShape{}, []jobStep{evictPod, suspendJob, stopWith143}},
	"suspension fails the Job": {jobShape{failsOnExitCode: true}, []jobStep{suspendJob, stopWith143}},
	"failed from outside":      {jobShape{parallelism: 2, completions: 2}, []jobStep{exitZero, failJob, stopWithZero}},
	"work queue":               {jobShape{workQueue: true, parallelism: 2, backoffLimit: 1}, []jobStep{exitZero, exitOne}},
	"work queue, suspended":    {jobShape{workQueue: true, parallelism: 2}, []jobStep{exitZero, suspendJob, stopWith143}},
	"failed index":             {jobShape{indexed: true, failsIndexes: true, parallelism: 2, completions: 2}, []jobStep{exitOne, exitZero}},
	"success policy":           {jobShape{indexed: true, successCount: 1, parallelism: 2, completions: 2}, []jobStep{exitZero, stopWith143}},
	"retry per index":          {indexedShape(2, 2, jobShape{failsIndexes: true, indexRetries: 1, failsAtFirstIndex: true}), []jobStep{exitOne, exitOne, stopWith143}},
	"FailIndex rule":           {indexedShape(2, 2, jobShape{failsIndexes: true, indexRetries: 1, failsIndexOnExitCode: true}), []jobStep{exitOne, exitZero}},
	"In rule":                  {jobShape{backoffLimit: 1, failsOnExitOne: true}, []jobStep{suspendJob, stopWith143, resumeJob, exitOne}},
	"several success rules":    {indexedShape(3, 3, jobShape{successIndexes: "0,2", successCount: 2, countedIndexes: "0-1"}), []jobStep{exitZero, exitZero, stopWith143}},
	"blocked failure":          {jobShape{}, []jobStep{blockUpdates, exitOne}},
	"blocked success":          {jobShape{}, []jobStep{blockUpdates, exitZero}},
	"blocked suspension":       {jobShape{}, []jobStep{blockUpdates, suspendJob, exitZero}},
}

// The model and the real Job controller reach the same state after each step of each script.
func TestJobControllerModel_Conformance_Slow(t *testing.T) {
	e := modeledCluster(t)
	keepsStartTime := must(e.NeedsWebhook()) // both changed in Kubernetes 1.36
	for _, o := range blockingPolicy() {
		fixture.Must(t, e.Client().Create(t.Context(), o))
	}
	var scripts sync.WaitGroup
	for name, script := range jobScripts {
		steps := append([]jobStep{resumeJob}, script.steps...)
		want := modelStates(t, script.shape, steps, keepsStartTime)
		job := &realJob{Client: e.Client(), job: conformanceJob(e.Namespace(t), script.shape)}
		scripts.Go(func() {
			if err := job.follow(t.Context(), steps, want); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	scripts.Wait()
}

func conformanceJob(namespace string, shape jobShape) *batchv1.Job {
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "job"}, Spec: shape.spec()}
	job.Spec.Template.Spec = corev1.PodSpec{
		RestartPolicy: cmp.Or(job.Spec.Template.Spec.RestartPolicy, corev1.RestartPolicyNever),
		Containers:    []corev1.Container{{Name: "main", Image: "example.com/main"}},
		NodeName:      "none", // so that a deletion is graceful
	}
	return job
}

// editFor returns the change that a step makes to the Job, or nil.
func editFor(step jobStep) func(*batchv1.Job) {
	return map[jobStep]func(*batchv1.Job){
		resumeJob:   func(j *batchv1.Job) { j.Spec.Suspend = new(false) },
		suspendJob:  func(j *batchv1.Job) { j.Spec.Suspend = new(true) },
		scaleToZero: func(j *batchv1.Job) { j.Spec.Parallelism = new(int32(0)) },
		scaleToOne:  func(j *batchv1.Job) { j.Spec.Parallelism = new(int32(1)) },
		failJob: func(j *batchv1.Job) {
			j.Status.Conditions = append(j.Status.Conditions, batchv1.JobCondition{Type: batchv1.JobFailureTarget, Status: corev1.ConditionTrue, Reason: v1alpha1.ReasonRevoked})
		},
	}[step]
}

var exitCodes = map[jobStep]int32{exitZero: 0, exitOne: 1, stopWithZero: 0, stopWith143: 143}

func podFor(step jobStep, pods []*corev1.Pod) *corev1.Pod {
	slices.SortStableFunc(pods, func(a, b *corev1.Pod) int { return indexOf(a) - indexOf(b) })
	return pods[slices.IndexFunc(pods, func(p *corev1.Pod) bool {
		return !workload.IsTerminal(p) && (p.DeletionTimestamp != nil) == (step == stopWithZero || step == stopWith143)
	})]
}

// stateOf describes everything about a Job and its pods that DistLock reads.
func stateOf(job *batchv1.Job, pods []*corev1.Pod) string {
	conditions, podStates := sets.New[string](), []string{}
	for _, c := range job.Status.Conditions {
		if c.Status == corev1.ConditionTrue {
			conditions.Insert(string(c.Type) + "/" + c.Reason)
		}
	}
	for _, p := range pods {
		podStates = append(podStates, fmt.Sprintf("[index=%d terminal=%t deleted=%t tracked=%t]", indexOf(p), workload.IsTerminal(p), p.DeletionTimestamp != nil, len(p.Finalizers) > 0))
	}
	s, listed := &job.Status, ptr.Deref(job.Status.UncountedTerminatedPods, batchv1.UncountedTerminatedPods{})
	return fmt.Sprintf("%v started=%t active=%d terminating=%d succeeded=%d+%d failed=%d+%d indexes=%v/%v pods=%v",
		sets.List(conditions), s.StartTime != nil, s.Active, ptr.Deref(s.Terminating, 0), s.Succeeded, len(listed.Succeeded), s.Failed, len(listed.Failed),
		sets.List(parseIndexes(s.CompletedIndexes)), sets.List(parseIndexes(ptr.Deref(s.FailedIndexes, ""))), slices.Sorted(slices.Values(podStates)))
}

// modelStates returns the state in which the model settles after each step.
func modelStates(t *testing.T, shape jobShape, steps []jobStep, keepsStartTime bool) (states []string) {
	simulate(t, 0, func(w *world) {
		w.keepsStartTime = keepsStartTime
		c := w.local
		jc := &jobController{cluster: c, job: must(c.create("user", conformanceJob(lockNamespace, shape))).(*batchv1.Job), run: func(*pod) {}}
		w.spawn(nil, func() { jc.manage() })
		for _, step := range steps {
			switch edit := editFor(step); {
			case edit != nil:
				job := clone(latest(c, jc.job))
				edit(job)
				must(c.update("user", job, step == failJob))
			case step == blockUpdates:
				jc.blockedUntil = time.Hour
			case step == evictPod:
				jc.podOf(podFor(step, jc.snapshot())).evict()
			default:
				jc.podOf(podFor(step, jc.snapshot())).report(phaseAfter(exitCodes[step]), exitCodes[step])
			}
			w.runFor(time.Minute)
			states = append(states, stateOf(latest(c, jc.job), jc.snapshot()))
		}
	})
	return states
}
