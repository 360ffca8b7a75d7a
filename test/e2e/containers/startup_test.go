package containers

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/watch"
	watchtools "k8s.io/client-go/tools/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// This runs the examples of startup.md and commands.md, a parallel StatefulSet and a gated Job under one lock. They
// never overlap, they start in order, and each startup hold ends because its pod is Ready.
func TestStartup_OneAtATime(t *testing.T) {
	s := newNodeFixture(t)
	keepLeader(t)
	var shop *appsv1.Deployment
	var reindex *corev1.Pod
	examples := slices.Concat(s.examples("services/startup.md", "shop.yaml"), s.examples("scripts/commands.md", "account.yaml", "reindex.yaml"))
	for _, o := range examples {
		switch o := o.(type) {
		case *appsv1.Deployment:
			shop = o
			shop.Spec.Replicas = new(int32(5))
			s.runInstead(&o.Spec.Template.Spec, "/work", "start", "-for=1s")
		case *corev1.Pod:
			reindex = o
			wrapper := o.Spec.Containers[0].Command
			wrapper[slices.Index(wrapper, "ledger")] = "starts"
			s.runInstead(&o.Spec, append(wrapper, "/work", "guard")...)
		default:
			fixture.Must(s, c.Create(t.Context(), o))
		}
	}
	database := &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: "database"}, Spec: appsv1.StatefulSetSpec{
		Replicas: new(int32(3)), PodManagementPolicy: appsv1.ParallelPodManagement, Template: *shop.Spec.Template.DeepCopy(),
		Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": "database"}},
	}}
	database.Spec.Template.Labels = database.Spec.Selector.MatchLabels

	// A claim holds the lock until all are queued, so that no handover waits for a pod's creation.
	in := fixture.In(t, c, s.ns)
	first := in.CreateClaim("first", "starts")
	in.AwaitClaim(first.Name, v1alpha1.ReasonGranted)
	in.Create(shop)
	s.untilWaiting("starts", 5)
	s.job("backup", "starts", nil)
	s.untilWaiting("starts", 6)
	in.Create(database)
	s.untilWaiting("starts", 9)
	in.Create(reindex)
	s.untilWaiting("starts", 10)
	fixture.Must(s, c.Delete(t.Context(), first))
	fixture.Await(s, c, reindex, "succeeded", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodSucceeded })
	s.awaitEntry(10, guard.Ended, "")

	started := slices.DeleteFunc(s.log(), func(e guard.Entry) bool { return e.Event != guard.Started && e.Event != guard.Overlap })
	var workloads []string
	for i, e := range started {
		name, _, _ := strings.Cut(e.Pod, "-")
		workloads = append(workloads, name)
		if e.Event == guard.Overlap {
			t.Errorf("%s overlapped another pod: %s", e.Pod, text(started))
		}
		if i > 0 && e.Token == 0 && started[i-1].Token == 0 { // both have startup locks
			s.reportHandover(started[i-1].Pod, e.Pod)
		}
	}
	if got, want := strings.Join(workloads, " "), "shop shop shop shop shop backup database database database reindex"; got != want { //nolint:dupword // one name per pod
		t.Errorf("the order was %s, want %s", got, want)
	}
	s.awaitEndReason("starts", protocol.PodReady, 8)
}

// reportHandover compares two times of one kubelet, which are in whole seconds.
func (s *nodeFixture) reportHandover(from, to string) {
	s.Helper()
	var before, next corev1.Pod
	fixture.Must(s, c.Get(s.Context(), client.ObjectKey{Namespace: s.ns, Name: from}, &before))
	fixture.Must(s, c.Get(s.Context(), client.ObjectKey{Namespace: s.ns, Name: to}, &next))
	ready := workload.ReadyCondition(&before).LastTransitionTime
	took := next.Status.InitContainerStatuses[0].State.Terminated.FinishedAt.Sub(ready.Time)
	s.Logf("the init container of %s ended %s after %s became Ready", to, took, from)
	if took < 0 {
		s.Errorf("%s started before %s was Ready", to, from)
	}
}

// keepLeader keeps other tests from killing the leader, which would lose the history that it has yet to write.
func keepLeader(t *testing.T) {
	t.Helper()
	managers.RLock()
	t.Cleanup(managers.RUnlock)
}

// awaitEndReason waits until a lock's history has n holds that ended for a reason.
func (s *nodeFixture) awaitEndReason(lock string, why protocol.StartupEnd, n int) {
	s.Helper()
	fixture.AwaitAny(s, c, s.ns, "recording "+string(why), func(h *v1alpha1.LockHistory) bool {
		return h.Name == lock && strings.Count(text(h), `"endReason": "`+string(why)) >= n
	})
}

// examples returns the objects in some files of a task page, for this namespace.
func (s *nodeFixture) examples(page string, files ...string) (objects []client.Object) {
	s.Helper()
	decoder := serializer.NewCodecFactory(c.Scheme(), serializer.EnableStrict).UniversalDeserializer()
	for _, file := range files {
		for manifest := range strings.SplitSeq(filesOf(s.readPage(page))[file], "---\n") {
			decoded, _, err := decoder.Decode([]byte(manifest), nil, nil)
			fixture.Must(s, err)
			o := decoded.(client.Object)
			o.SetNamespace(s.ns)
			objects = append(objects, o)
		}
	}
	return objects
}

// runInstead gives an example's init container the controller's image, and replaces its application.
func (s *nodeFixture) runInstead(example *corev1.PodSpec, command ...string) {
	work := s.pod(command...)
	example.SecurityContext = nil // the directory on the node belongs to root
	example.NodeSelector = work.NodeSelector
	example.Volumes = append(example.Volumes, work.Volumes...)
	example.InitContainers[0].Image = s.controller().Spec.Template.Spec.Containers[0].Image
	main := work.Containers[0]
	main.ReadinessProbe = example.Containers[0].ReadinessProbe
	main.VolumeMounts = append(main.VolumeMounts, example.Containers[0].VolumeMounts...)
	main.Env = append(main.Env, corev1.EnvVar{Name: v1alpha1.LockNameEnv, Value: "starts"})
	example.Containers[0] = main
}

// Every command of the page prints what the page shows, under restricted Pod Security.
func TestStartup_Walkthrough(t *testing.T) {
	r := newReader(t, "services/startup.md")
	keepLeader(t) // the page shows the history
	r.followPage()
}

// A bad release holds the lock, and the only healthy pod is evicted. The rollback completes within half of --for, which
// is waitTimeout, because the failed pod yields.
func TestStartup_RollbackAfterBadRelease(t *testing.T) {
	t.Parallel()
	for cause, image := range map[workload.FailureCause]string{workload.CrashLoop: imageBrokenShop, workload.ImageFailure: "example.com/shop:absent"} {
		t.Run(string(cause), func(t *testing.T) {
			r := newReader(t, "services/startup.md")
			keepLeader(t)
			r.must(applyOneReplica + awaitRollout)
			healthy := r.awaitPod("ready", isReady)
			r.must(`kubectl patch deployment shop -p 'spec: {template: {spec: {containers: [{name: main, imagePullPolicy: Never, image: "` + image + `"}]}}}'`)
			r.awaitPod("failed", func(p *corev1.Pod) bool { return workload.StartFailureOf(p).Cause == cause })
			r.evict(healthy)
			began := time.Now()
			r.must("kubectl rollout undo deployment/shop" + awaitRollout)
			r.awaitPod("replaced", func(p *corev1.Pod) bool { return p.UID != healthy.UID && isReady(p) })
			t.Logf("the rollback took %s", formatDuration(time.Since(began)))
			r.awaitEndReason("starts", protocol.StartFailed, 1)
		})
	}
}

// From a container's second exit to its third, every status of a real kubelet counts as a failed start. Without another
// revision, the pod keeps its lock, and describe and doctor say how to free it.
func TestStartup_CrashLoopIsFailedThroughout(t *testing.T) {
	r := newReader(t, "services/startup.md")
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	w, err := c.Watch(ctx, &corev1.PodList{}, client.InNamespace(r.ns))
	fixture.Must(t, err)
	r.must("sed -i.old 's|" + imageShop + "|" + imageBrokenShop + "|' shop.yaml\n" + applyOneReplica)
	last, err := watchtools.UntilWithoutRetry(ctx, w, func(e watch.Event) (bool, error) {
		pod, isPod := e.Object.(*corev1.Pod)
		if !isPod || len(pod.Status.ContainerStatuses) == 0 {
			return false, nil
		}
		status, failure := pod.Status.ContainerStatuses[0], workload.StartFailureOf(pod)
		exits := status.RestartCount
		if status.State.Running == nil {
			exits++
		}
		t.Logf("restarts %d, running %t, terminated %t: %q", status.RestartCount, status.State.Running != nil, status.State.Terminated != nil, failure.Detail)
		if exits >= 2 && failure.Cause != workload.CrashLoop {
			t.Errorf("no failure in %s", text(status))
		}
		return exits >= 3, nil
	})
	fixture.Must(t, err)
	command := "kubectl delete -n " + r.ns + " pod " + last.Object.(*corev1.Pod).Name
	for _, subcommand := range []string{"describe starts", "doctor"} {
		r.awaitOutput("kubectl distlock "+subcommand+" | grep -o -m1 'kubectl delete.*'", command)
	}
}

func isReady(p *corev1.Pod) bool { return workload.ReadyCondition(p).Status == corev1.ConditionTrue }

func (r *reader) awaitPod(what string, matches func(*corev1.Pod) bool) *corev1.Pod {
	r.Helper()
	return fixture.AwaitAny(r, c, r.ns, what, matches)
}

// evict evicts a pod, and waits until it is gone.
func (r *reader) evict(pod *corev1.Pod) {
	r.Helper()
	fixture.Must(r, c.SubResource("eviction").Create(r.Context(), pod, &policyv1.Eviction{}))
	fixture.AwaitGone(r, c, pod)
}
