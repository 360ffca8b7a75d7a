package containers

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// This runs both examples of docs/tasks/startup.md, with a parallel StatefulSet and a gated Job, under one lock. They
// never overlap, and each pod's init container ends within two seconds of its predecessor becoming Ready.
func TestStartup_OneAtATime(t *testing.T) {
	s := newNodeFixture(t)
	var shop *appsv1.Deployment
	var reindex *batchv1.Job
	for _, o := range s.examples("startup.md") {
		switch o := o.(type) {
		case *appsv1.Deployment:
			shop = o
			s.runInstead(&o.Spec.Template.Spec, "/work", "start", "-for=1s")
		case *batchv1.Job:
			reindex = o
			wrapper := o.Spec.Template.Spec.Containers[0].Command
			s.runInstead(&o.Spec.Template.Spec, append(wrapper[:len(wrapper)-1], "/work", "guard")...)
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
	first := in.CreateClaim("first", "migrations")
	in.AwaitClaim(first.Name, v1alpha1.ReasonGranted)
	in.Create(shop)
	s.untilWaiting("migrations", 5)
	s.job("backup", "migrations", nil)
	s.untilWaiting("migrations", 6)
	in.Create(database)
	s.untilWaiting("migrations", 9)
	in.Create(reindex)
	s.untilWaiting("migrations", 10)
	fixture.Must(s, c.Delete(t.Context(), first))
	fixture.Await(s, c, reindex, "complete", fixture.Complete)
	s.awaitEntry(10, guard.Ended, "")

	started := slices.DeleteFunc(s.log(), func(e guard.Entry) bool { return e.Event != guard.Started && e.Event != guard.Overlap })
	var workloads []string
	for i, e := range started {
		workload, _, _ := strings.Cut(e.Pod, "-")
		workloads = append(workloads, workload)
		if e.Event == guard.Overlap {
			t.Errorf("%s overlapped another pod: %s", e.Pod, text(started))
		}
		if i > 0 && e.Token == 0 && started[i-1].Token == 0 { // both have startup locks
			s.expectPromptHandover(started[i-1].Pod, e.Pod)
		}
	}
	if got, want := strings.Join(workloads, " "), "shop shop shop shop shop backup database database database reindex"; got != want { //nolint:dupword // one name per pod
		t.Errorf("the order was %s, want %s", got, want)
	}
}

// expectPromptHandover compares two times of one kubelet, which are in whole seconds.
func (s *nodeFixture) expectPromptHandover(from, to string) {
	s.Helper()
	var before, next corev1.Pod
	fixture.Must(s, c.Get(s.Context(), client.ObjectKey{Namespace: s.ns, Name: from}, &before))
	fixture.Must(s, c.Get(s.Context(), client.ObjectKey{Namespace: s.ns, Name: to}, &next))
	ready := diagnosis.ReadyCondition(&before).LastTransitionTime
	took := next.Status.InitContainerStatuses[0].State.Terminated.FinishedAt.Sub(ready.Time)
	s.Logf("the init container of %s ended %s after %s became Ready", to, took, from)
	if took < 0 || took >= 2*time.Second {
		s.Errorf("the handover to %s took %s", to, took)
	}
}

// examples returns the objects in the YAML blocks of a task page, for this namespace.
func (s *nodeFixture) examples(page string) (objects []client.Object) {
	s.Helper()
	content, err := os.ReadFile(filepath.Join(root, "docs", "tasks", page))
	fixture.Must(s, err)
	decoder := serializer.NewCodecFactory(c.Scheme(), serializer.EnableStrict).UniversalDeserializer()
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(content), -1) {
		for manifest := range strings.SplitSeq(block[1], "---\n") {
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
	example.NodeSelector = work.NodeSelector
	example.Volumes = append(example.Volumes, work.Volumes...)
	example.InitContainers[0].Image = s.controller().Spec.Template.Spec.Containers[0].Image
	main := work.Containers[0]
	main.ReadinessProbe = example.Containers[0].ReadinessProbe
	main.VolumeMounts = append(main.VolumeMounts, example.Containers[0].VolumeMounts...)
	main.Env = append(main.Env, corev1.EnvVar{Name: v1alpha1.LockNameEnv, Value: "migrations"})
	example.Containers[0] = main
}
