package integration_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// The next Job waits until the revoked Job's pod has terminated.
func TestRevoke_NextJobWaitsForPod(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a, pod, b := twoJobs(t, ns)

	revoke(t, ns, "nightly", ownerOf(a))
	untilPod(t, pod, "told to end", func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	untilJob(t, ns, "a", "known to be suspended", isStopped)
	for range 3 {
		if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) {
			t.Fatalf("the lock was passed on while the pod of a was terminating: %+v", l.Status)
		}
	}
	if pods := podsOf(t, b); len(pods) > 0 {
		t.Fatalf("b has %d pods while a's pod is running", len(pods))
	}
	setPhase(t, pod, corev1.PodFailed)
	setPhase(t, podOf(t, b), corev1.PodSucceeded)
	untilLock(t, ns, "nightly", "held by a again", heldBy(a))
}

// Since Kubernetes 1.36, suspending a Job clears the start time that it needs to finish.
func TestRevoke_JobFailsWhileSuspended(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{MaxHoldPolicy: v1alpha1.MaxHoldRequeue}) // so that the revocation suspends it
	a := jobOn(t, ns, "a", "nightly", func(j *batchv1.Job) {
		j.Spec.BackoffLimit, j.Spec.Parallelism, j.Spec.Completions = new(int32(0)), new(int32(2)), new(int32(2))
	})
	untilJob(t, ns, "a", "running", func(j *batchv1.Job) bool { return j.Status.Active == 2 })
	pods := podsOf(t, a)
	evicted, slow := &pods[0], &pods[1]
	run(t, evicted, node)
	run(t, slow, node)
	fixture.Must(t, admin.Delete(t.Context(), evicted.DeepCopy())) // unlike the suspension, this counts toward backoffLimit
	untilJob(t, ns, "a", "losing a pod", func(j *batchv1.Job) bool { return ptr.Deref(j.Status.Terminating, 0) == 1 })
	revoke(t, ns, "nightly", ownerOf(a))
	untilJob(t, ns, "a", "known to be suspended", isStopped)
	setPhase(t, evicted, corev1.PodFailed)
	untilJob(t, ns, "a", "failing", func(j *batchv1.Job) bool { return j.Status.Failed > 0 })
	reconcileAndGet(t, ns, "nightly")
	setPhase(t, slow, corev1.PodFailed)
	untilJob(t, ns, "a", "failed", func(j *batchv1.Job) bool { return workload.FinalCondition(j) != nil })
	untilFree(t, ns, "nightly")
}

// A revoked Job that fails while it is requeued finishes without the lock.
func TestRevoke_JobFailsWhileRequeued(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a := jobOn(t, ns, "a", "nightly", func(j *batchv1.Job) { j.Spec.Parallelism, j.Spec.Completions = new(int32(2)), new(int32(2)) })
	untilJob(t, ns, "a", "running", func(j *batchv1.Job) bool { return j.Status.Active == 2 })
	setPhase(t, &podsOf(t, a)[0], corev1.PodFailed)
	untilJob(t, ns, "a", "losing a pod", func(j *batchv1.Job) bool { return j.Status.Failed == 1 })
	b := jobOn(t, ns, "b", "nightly")
	revoke(t, ns, "nightly", ownerOf(a))
	untilLock(t, ns, "nightly", "held by b", heldBy(b))
	fixture.Must(t, admin.Patch(t.Context(), a.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(`{"spec": {"backoffLimit": 0}}`))))
	untilJob(t, ns, "a", "failed", func(j *batchv1.Job) bool { return workload.FinalCondition(j) != nil })
}

// The holder ignores SIGTERM, and keeps a file named alive while it runs. The next holder checks that the file is
// gone.
func TestRevoke_ProcessIgnoresSIGTERM(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	dir := t.TempDir()
	a := jobOn(t, ns, "a", "nightly", runs(
		`[ -e end ] && exit; trap "" TERM; touch alive; while ! [ -e end ]; do sleep 0.05; done; rm alive; exit 1`, dir))
	pod := untilPod(t, firstPodOf(t, a), "running", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodRunning })
	b := jobOn(t, ns, "b", "nightly", runs(`! [ -e alive ]`, dir))
	untilQueued(t, ns, "nightly", 1)

	revoke(t, ns, "nightly", ownerOf(a))
	untilPod(t, pod, "told to end", func(p *corev1.Pod) bool { return p.DeletionTimestamp != nil })
	untilJob(t, ns, "a", "known to be suspended", isStopped)
	if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) {
		t.Fatalf("the lock was passed on while the process of a ran: %+v", l.Status)
	}
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "end"), nil, 0o600))
	untilJob(t, ns, b.Name, "completed: its process found that of a gone", fixture.Complete)
	untilJob(t, ns, "a", "completed: it writes no more files", fixture.Complete)
}

// runs makes a Job's pods run as processes in a directory.
func runs(script, dir string) func(*batchv1.Job) {
	return func(j *batchv1.Job) {
		pod := &j.Spec.Template.Spec
		pod.SchedulerName = corev1.DefaultSchedulerName
		pod.TerminationGracePeriodSeconds = new(int64(600))
		pod.Containers[0].Command = []string{"sh", "-c", `cd "$0" && ` + script, dir}
	}
}

// A deleted pod is not replaced before it has terminated.
func TestPodReplacement_WaitsForTermination(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	a := jobOn(t, ns, "a", "nightly")
	pod := podOf(t, a)
	jobOn(t, ns, "b", "nightly")
	held := untilQueued(t, ns, "nightly", 1)
	ungated := jobOn(t, ns, "ungated", "") // an ungated Job's pod is replaced as soon as it is terminating
	ungatedPod := podOf(t, ungated)

	fixture.Must(t, admin.Delete(t.Context(), pod))
	untilJob(t, ns, "a", "known to have a pod that terminates", func(j *batchv1.Job) bool { return ptr.Deref(j.Status.Terminating, 0) == 1 })
	fixture.Must(t, admin.Delete(t.Context(), ungatedPod))
	podOf(t, ungated)
	if pods := podsOf(t, a); len(pods) != 1 {
		t.Errorf("a has %d pods, want only the terminating one", len(pods))
	}
	setPhase(t, pod, corev1.PodFailed)
	untilJob(t, ns, "a", "between two pods", func(j *batchv1.Job) bool { return j.Status.Failed == 1 })
	if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) || l.Status.FencingToken != held.Status.FencingToken {
		t.Errorf("held by %+v, want a with the token it had: %d", l.Status.Holders, held.Status.FencingToken)
	}
}

// The test marks the node and its pods as lost, and the real pod garbage collector removes them.
func TestPodReplacement_LostNode_Slow(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "nightly")
	lost := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "lost-" + ns}}
	fixture.Must(t, admin.Create(t.Context(), lost))
	t.Cleanup(func() { _ = admin.Delete(context.WithoutCancel(t.Context()), lost) })
	a := jobOn(t, ns, "a", "nightly")
	first := podOn(t, a, lost.Name)
	b := jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 1)

	lost.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown}}
	fixture.Must(t, admin.Status().Update(t.Context(), lost))
	fixture.Must(t, admin.Delete(t.Context(), first)) // as the eviction from a lost node does
	untilJob(t, ns, "a", "known to have a pod that terminates", func(j *batchv1.Job) bool { return ptr.Deref(j.Status.Terminating, 0) == 1 })
	if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) {
		t.Fatalf("the lock was passed on: %+v", l.Status)
	}
	lost.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeOutOfService, Effect: corev1.TaintEffectNoExecute}}
	fixture.Must(t, admin.Update(t.Context(), lost))
	second := podOf(t, a) // there is a second pod because pod garbage collection has called the first one Failed
	expectNoOverlap(t, a, first, second)
	setPhase(t, second, corev1.PodSucceeded)
	untilStarted(t, ns, b.Name)
}

// expectNoOverlap checks that at most one of a Job's pods could run at any stored version so far.
func expectNoOverlap(t *testing.T, j *batchv1.Job, first, second *corev1.Pod) {
	t.Helper()
	alive := map[types.UID]bool{}
	ended := false
	eventsSince(t, j, &corev1.PodList{}, func(e watch.Event) bool {
		p := e.Object.(*corev1.Pod)
		if alive[p.UID] = e.Type != watch.Deleted && !isTerminal(p); !alive[p.UID] {
			delete(alive, p.UID)
			ended = ended || p.UID == first.UID
		}
		if len(alive) > 1 {
			t.Errorf("at version %s %d pods of %s may run", p.ResourceVersion, len(alive), j.Name)
		}
		return p.UID == second.UID
	}, client.MatchingLabels{batchv1.ControllerUidLabel: string(j.UID)})
	if !ended {
		t.Errorf("pod %s was replaced by %s before it had ended", first.Name, second.Name)
	}
}

func isTerminal(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}

// isStopped reports whether the Job controller has acknowledged the Job's suspension.
func isStopped(j *batchv1.Job) bool {
	for _, c := range j.Status.Conditions {
		if c.Type == batchv1.JobSuspended {
			return c.Status == corev1.ConditionTrue && fixture.Suspended(j)
		}
	}
	return false
}

func untilPod(t *testing.T, p *corev1.Pod, what string, wanted func(*corev1.Pod) bool) *corev1.Pod {
	t.Helper()
	return fixture.Await(t, admin, p, what, wanted)
}

// firstPodOf waits for a Job's pod, and does not modify it.
func firstPodOf(t *testing.T, j *batchv1.Job) (first *corev1.Pod) {
	t.Helper()
	eventsSince(t, j, &corev1.PodList{}, func(e watch.Event) bool {
		first = e.Object.(*corev1.Pod)
		return true
	}, client.MatchingLabels{batchv1.ControllerUidLabel: string(j.UID)})
	return first
}

// A paginated list can return an empty page before the last.
func TestJobRelease_EmptyPodListPage(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	a, pod, b := twoJobs(t, ns)
	c.mu.Lock()
	c.intercept = func(req *http.Request) *http.Response {
		query := req.URL.Query()
		if resourceOf(req) != "pods" || query.Get("limit") != "1" {
			return nil
		}
		if query.Get("continue") == "" {
			return objectResponse(req, http.StatusOK, corev1.PodList{
				TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "PodList"}, ListMeta: metav1.ListMeta{Continue: "there is more"},
			})
		}
		query.Del("continue")
		req.URL.RawQuery = query.Encode()
		return nil
	}
	c.mu.Unlock()
	revoke(t, ns, "nightly", ownerOf(a))
	untilJob(t, ns, "a", "known to be suspended", isStopped)
	if l := reconcileAndGet(t, ns, "nightly"); !heldBy(a)(l) {
		t.Errorf("the lock was handed over while the pod was running: %+v", l.Status)
	}
	setPhase(t, pod, corev1.PodFailed)
	untilStarted(t, ns, b.Name)
}
