package integration_test

import (
	"net/http"
	"strconv"
	"sync"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// pauseJobController suspends kube-controller-manager until unfreeze is called. Don't use it in parallel tests, which
// share that process.
func pauseJobController(t *testing.T) (unfreeze func()) {
	t.Helper()
	fixture.Must(t, controlPlane.ControllerManager.Pause())
	resume := sync.OnceFunc(func() { fixture.Must(t, controlPlane.ControllerManager.Resume()) })
	t.Cleanup(resume)
	return resume
}

// A Job that is granted before it has the Suspended condition starts with its token.
func TestJobStart_BeforeSuspendedCondition(t *testing.T) {
	ns := newServedLock(t, "nightly")
	unfreeze := pauseJobController(t)
	a := jobOn(t, ns, "a", "nightly")
	held := untilLock(t, ns, "nightly", "held", heldBy(a))
	resumed := untilJob(t, ns, "a", "resumed", func(j *batchv1.Job) bool { return !fixture.Suspended(j) })
	if len(resumed.Status.Conditions) > 0 || resumed.Status.StartTime != nil {
		t.Fatalf("the Job controller wrote first: %+v", resumed.Status)
	}
	unfreeze()
	if pod := podOf(t, a); pod.Annotations[v1alpha1.TokenAnnotation] != tokenIn(held) {
		t.Errorf("the pod has the token %q, its hold %s", pod.Annotations[v1alpha1.TokenAnnotation], tokenIn(held))
	}
}

// A Job starts even if the Job controller writes between the grant and the resume.
func TestJobStart_ConcurrentStatusWrite(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	reached, unblock := c.block(writes(http.MethodPatch, "/jobs/a"))
	defer unblock()
	jobOn(t, ns, "a", "nightly")
	await(t, reached, "the resume")
	now := untilJob(t, ns, "a", "suspended for the Job controller", isStopped)
	now.Status.Conditions = append(now.Status.Conditions, batchv1.JobCondition{Type: "Written", Status: corev1.ConditionTrue})
	fixture.Must(t, admin.Status().Update(t.Context(), now)) // another write, so that there is one after the controller has read the Job
	onResponse := c.responseCodes(writes(http.MethodPatch, "/jobs/a"))
	unblock()
	if code := await(t, onResponse, "the answer to the resume"); code != http.StatusOK {
		t.Errorf("the resume got status %d", code)
	}
	untilStarted(t, ns, "a")
}

// A rejected resume is retried.
func TestJobStart_RejectedResumeIsRetried(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	reached, unblock := c.block(writes(http.MethodPatch, "/jobs/a"))
	defer unblock()
	a := jobOn(t, ns, "a", "nightly")
	await(t, reached, "the resume")
	held := getLock(t, ns, "nightly")
	fixture.Must(t, admin.Patch(t.Context(), a, client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"annotations":{"cronjob.kubernetes.io/instantiate":"manual"}}}`))))
	onResponse := c.responseCodes(writes(http.MethodPatch, "/jobs/a"))
	unblock()
	if code := await(t, onResponse, "the answer to the resume"); code != http.StatusUnprocessableEntity {
		t.Errorf("the resume got status %d", code)
	}
	if j := untilStarted(t, ns, "a"); j.Spec.Template.Annotations[v1alpha1.TokenAnnotation] != tokenIn(held) {
		t.Errorf("started with the token %q, granted with %s", j.Spec.Template.Annotations[v1alpha1.TokenAnnotation], tokenIn(held))
	}
}

// A Job can't get its next token until the Job controller has acknowledged its suspension, because its pod template is
// immutable until then.
func TestRevoke_ResumedOnceTemplateIsMutable(t *testing.T) {
	ns := newServedLock(t, "nightly")
	a := jobOn(t, ns, "a", "nightly")
	pod := podOf(t, a)
	untilStarted(t, ns, "a")
	unfreeze := pauseJobController(t)
	revoke(t, ns, "nightly", ownerOf(a))
	untilJob(t, ns, "a", "suspended", fixture.Suspended)
	setPhase(t, pod, corev1.PodFailed)

	asController, err := client.New(controllerConfig, client.Options{Scheme: admin.Scheme()})
	fixture.Must(t, err)
	token := []byte(`{"spec":{"template":{"metadata":{"annotations":{"distlock.dev/fencing-token":"1"}}}}}`)
	if err := asController.Patch(t.Context(), a.DeepCopy(), client.RawPatch(types.MergePatchType, token)); !apierrors.IsInvalid(err) {
		t.Fatalf("a change of the template: %v, want Invalid", err)
	}
	held := reconcileAndGet(t, ns, "nightly")
	if !heldBy(a)(held) || held.Status.Holders[0].RevokeTime == nil {
		t.Fatalf("the hold ended although the Job controller does not know of the suspension: %+v", held.Status)
	}
	unfreeze()
	again := untilLock(t, ns, "nightly", "held by a again", func(l *v1alpha1.DistLock) bool {
		return heldBy(a)(l) && l.Status.FencingToken > held.Status.FencingToken
	})
	if pod := podOf(t, a); pod.Annotations[v1alpha1.TokenAnnotation] != tokenIn(again) {
		t.Errorf("the pod has the token %q, its hold %s", pod.Annotations[v1alpha1.TokenAnnotation], tokenIn(again))
	}
}

// multiPodSpecs lists Job specs whose hold continues after one pod has succeeded.
var multiPodSpecs = map[string]func(*batchv1.JobSpec){
	"indexed": func(s *batchv1.JobSpec) {
		s.CompletionMode, s.Parallelism, s.Completions = ptr.To(batchv1.IndexedCompletion), new(int32(2)), new(int32(2))
	},
	"two-at-once": func(s *batchv1.JobSpec) { s.Parallelism, s.Completions = new(int32(2)), new(int32(2)) },
	"work-queue":  func(s *batchv1.JobSpec) { s.Parallelism = new(int32(2)) },
	"one-by-one":  func(s *batchv1.JobSpec) { s.Completions = new(int32(2)) },
	"indexed-alone": func(s *batchv1.JobSpec) {
		s.CompletionMode, s.Completions = ptr.To(batchv1.IndexedCompletion), new(int32(1))
	},
	"success-policy": func(s *batchv1.JobSpec) {
		s.CompletionMode, s.Parallelism, s.Completions = ptr.To(batchv1.IndexedCompletion), new(int32(2)), new(int32(2))
		s.SuccessPolicy = &batchv1.SuccessPolicy{Rules: []batchv1.SuccessPolicyRule{{SucceededCount: new(int32(1))}}}
	},
}

// All pods of these Jobs have ended, one with success. The Job controller has not decided
// yet whether to start another one.
func TestJobRelease_OneOfSeveralPodsSucceeds(t *testing.T) {
	ns := namespace(t)
	startController(t, ns)
	jobs, pods := map[string]*batchv1.Job{}, map[string][]*corev1.Pod{}
	for name, kind := range multiPodSpecs {
		lockIn(t, ns, name, v1alpha1.DistLockSpec{})
		jobs[name] = jobOn(t, ns, name, name, func(j *batchv1.Job) { kind(&j.Spec) })
		pods[name] = runningPodsOf(t, jobs[name], int(ptr.Deref(jobs[name].Spec.Parallelism, 1)))
	}
	unfreeze := pauseJobController(t)
	for name, j := range jobs {
		before := getLock(t, ns, name)
		for i, p := range pods[name] {
			if i == 0 {
				setPhase(t, p, corev1.PodSucceeded)
			} else {
				setPhase(t, p, corev1.PodFailed)
			}
		}
		if l := reconcileAndGet(t, ns, name); !heldBy(j)(l) || tokenIn(l) != tokenIn(before) {
			t.Errorf("%s: the hold ended before the Job did: %+v", name, l.Status)
		}
	}
	unfreeze()
	for _, name := range []string{"work-queue", "indexed-alone", "success-policy"} { // these need no other pod
		untilFree(t, ns, name)
	}
}

// A successful pod does not end the hold while another pod still has to be replaced.
func TestJobRelease_ReplacementPodPending_Slow(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"indexed", "two-at-once"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := newServedLock(t, "nightly")
			a := jobOn(t, ns, "a", "nightly", func(j *batchv1.Job) { multiPodSpecs[name](&j.Spec) })
			pods := runningPodsOf(t, a, 2)
			jobOn(t, ns, "b", "nightly")
			before := untilQueued(t, ns, "nightly", 1)
			reached, unblock := blockPodCreation(t, ns, "a")
			setPhase(t, pods[0], corev1.PodFailed)
			setPhase(t, pods[1], corev1.PodSucceeded)
			await(t, reached, "the pod in the failed one's place")
			if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) || tokenIn(l) != tokenIn(before) {
				t.Errorf("the hold ended while a pod was to be replaced: %+v", l.Status)
			}
			unblock()
			setPhase(t, podOf(t, a), corev1.PodSucceeded)
			untilStarted(t, ns, "b")
		})
	}
}

// A Job waits for its grant, even if its manifest sets suspend to false.
func TestJobStart_OverridesManifestSuspend(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	first := jobOn(t, ns, "first", "nightly")
	pod := podOf(t, first)
	j := jobOn(t, ns, "a", "nightly", func(j *batchv1.Job) { j.Spec.Suspend = new(false) })
	if !fixture.Suspended(j) {
		t.Fatal("it was admitted unsuspended")
	}
	untilQueued(t, ns, "nightly", 1)
	setPhase(t, pod, corev1.PodSucceeded)
	untilStarted(t, ns, "a")
}

// runningPodsOf waits until a Job has exactly n pods, and sets them running.
func runningPodsOf(t *testing.T, j *batchv1.Job, n int) []*corev1.Pod {
	t.Helper()
	untilJob(t, j.Namespace, j.Name, "with its pods", func(j *batchv1.Job) bool { return int(j.Status.Active) == n })
	var pods []*corev1.Pod
	for _, p := range podsOf(t, j) {
		run(t, &p, node)
		pods = append(pods, &p)
	}
	return pods
}

func tokenIn(l *v1alpha1.DistLock) string { return strconv.FormatInt(l.Status.FencingToken, 10) }
