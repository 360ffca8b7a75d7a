package integration_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"github.com/go-logr/logr"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// The tests act as the kubelet of this node, and as this scheduler.
const (
	node      = "played"
	scheduler = "played"
)

var (
	controlPlane *env.Env
	// admin creates and watches objects, and acts as the kubelet. A pod runs by itself only if it names the default
	// scheduler.
	admin client.WithWatch
	// kubeconfig is the path of the admin's kubeconfig, for child processes.
	kubeconfig string
	// controllerConfig has the credentials of the controller's service account.
	controllerConfig *rest.Config
)

// namespace creates a namespace in which package invariants checks every stored version until the test ends.
func namespace(t *testing.T) string {
	t.Helper()
	ns := uncheckedNamespace(t)
	invariants.Enforce(t, admin, ns)
	return ns
}

// uncheckedNamespace creates a namespace for a test that violates the invariants on purpose.
func uncheckedNamespace(t *testing.T) string {
	t.Helper()
	suite.NeedControlPlane(t)
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"}}
	fixture.Must(t, admin.Create(t.Context(), ns))
	return ns.Name
}

func lockIn(t *testing.T, ns, name string, spec v1alpha1.DistLockSpec) *v1alpha1.DistLock {
	t.Helper()
	return fixture.In(t, admin, ns).CreateLock(name, fixture.Spec(spec))
}

// jobOn creates a Job that requests a lock, or no lock for "".
func jobOn(t *testing.T, ns, name, lock string, change ...func(*batchv1.Job)) *batchv1.Job {
	t.Helper()
	j := fixture.Job(ns, name, lock)
	j.Spec.Template.Spec.SchedulerName = scheduler
	return fixture.In(t, admin, ns).CreateJob(j, change...)
}

func claimOn(t *testing.T, ns, name, lock string, lease *int32) *v1alpha1.LockClaim {
	t.Helper()
	return fixture.In(t, admin, ns).CreateClaim(name, lock, func(c *v1alpha1.LockClaim) { c.Spec.LeaseDurationSeconds = lease })
}

func untilLock(t *testing.T, ns, name, what string, wanted func(*v1alpha1.DistLock) bool) *v1alpha1.DistLock {
	t.Helper()
	return fixture.In(t, admin, ns).AwaitLock(name, what, wanted)
}

func untilJob(t *testing.T, ns, name, what string, wanted func(*batchv1.Job) bool) *batchv1.Job {
	t.Helper()
	return fixture.In(t, admin, ns).AwaitJob(name, what, wanted)
}

func untilClaim(t *testing.T, c *v1alpha1.LockClaim, reason string) *v1alpha1.LockClaim {
	t.Helper()
	return fixture.In(t, admin, c.Namespace).AwaitClaim(c.Name, reason)
}

// untilStarted waits until a Job has started with a token. A skipped Job is also unsuspended and has a start time.
func untilStarted(t *testing.T, ns, name string) *batchv1.Job {
	t.Helper()
	return untilJob(t, ns, name, "started", func(j *batchv1.Job) bool {
		return fixture.Token(j) != 0 && !fixture.Suspended(j) && j.Status.StartTime != nil
	})
}

func untilQueued(t *testing.T, ns, lock string, n int) *v1alpha1.DistLock {
	t.Helper()
	return untilLock(t, ns, lock, fmt.Sprintf("with %d in its queue", n), func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == n })
}

func untilFree(t *testing.T, ns, lock string) *v1alpha1.DistLock {
	t.Helper()
	return untilLock(t, ns, lock, "free with nobody waiting", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 0 && len(l.Status.Queue) == 0 && l.Status.Waiting == 0
	})
}

// ownerOf returns the owner name of a Job's hold.
func ownerOf(j *batchv1.Job) string { return "job/" + j.Name + "/" + string(j.UID) }

func heldBy(j *batchv1.Job) func(*v1alpha1.DistLock) bool {
	return func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders) == 1 && l.Status.Holders[0].Owner == ownerOf(j)
	}
}

// podOf waits for a Job's pod, and sets it running on a node as a kubelet would.
func podOf(t *testing.T, j *batchv1.Job) *corev1.Pod {
	t.Helper()
	return podOn(t, j, node)
}

func podOn(t *testing.T, j *batchv1.Job, node string) *corev1.Pod {
	t.Helper()
	p := fixture.AwaitAny(t, admin, j.Namespace, "pending", func(p *corev1.Pod) bool {
		return p.DeletionTimestamp == nil && p.Status.Phase == corev1.PodPending
	}, client.MatchingLabels{batchv1.ControllerUidLabel: string(j.UID)})
	run(t, p, node)
	return p
}

// run binds a pod to a node and sets it running. It runs until the test changes its phase.
func run(t *testing.T, p *corev1.Pod, node string) {
	t.Helper()
	fixture.Must(t, admin.SubResource("binding").Create(t.Context(), p, &corev1.Binding{Target: corev1.ObjectReference{Kind: "Node", Name: node}}))
	setPhase(t, p, corev1.PodRunning)
}

// setPhase sets a pod's phase as its kubelet would.
func setPhase(t *testing.T, p *corev1.Pod, phase corev1.PodPhase) {
	t.Helper()
	patch, err := json.Marshal(map[string]any{"status": map[string]any{"phase": phase}})
	fixture.Must(t, err)
	fixture.Must(t, admin.Status().Patch(t.Context(), p, client.RawPatch(types.MergePatchType, patch)))
}

// podsOf returns the pods of a Job that may run.
func podsOf(t *testing.T, j *batchv1.Job) []corev1.Pod {
	t.Helper()
	var pods corev1.PodList
	fixture.Must(t, admin.List(t.Context(), &pods, client.InNamespace(j.Namespace), client.MatchingLabels{batchv1.ControllerUidLabel: string(j.UID)}))
	return pods.Items
}

func TestMain(m *testing.M) {
	if ns := os.Getenv(holderEnv); ns != "" {
		os.Exit(holdUntilKilled(ns))
	}
	ctrl.SetLogger(logr.Discard())
	suite.RunIfNoControlPlane(m)
	os.Exit(env.Main(m, setUp, env.Pods, func(o *cluster.Options) {
		// Some tests block pod creation. Each blocked Job occupies one of the Job controller's workers, of which there are
		// only five by default.
		o.ControllerManagerArgs = []string{"--concurrent-job-syncs=50"}
	}))
}

func setUp(ctx context.Context, e *env.Env) (err error) {
	controlPlane, kubeconfig = e, e.Kubeconfig()
	if admin, err = client.NewWithWatch(e.Config(), client.Options{Scheme: env.Scheme()}); err != nil {
		return err
	}
	if controllerConfig, err = e.ControllerConfig(ctx); err != nil {
		return err
	}
	// Pod garbage collection deletes pods on a node that doesn't exist.
	return admin.Create(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node}})
}

// newServedLock returns a new namespace with a running controller and one mutex.
func newServedLock(t *testing.T, name string) string {
	t.Helper()
	ns := namespace(t)
	startController(t, ns)
	lockIn(t, ns, name, v1alpha1.DistLockSpec{})
	return ns
}

// twoJobs creates Job a, which holds the lock "nightly" and has a pod, and Job b, which waits for it.
func twoJobs(t *testing.T, ns string, changeA ...func(*batchv1.Job)) (a *batchv1.Job, pod *corev1.Pod, b *batchv1.Job) {
	t.Helper()
	a = jobOn(t, ns, "a", "nightly", changeA...)
	pod = podOf(t, a)
	b = jobOn(t, ns, "b", "nightly")
	untilQueued(t, ns, "nightly", 1)
	return a, pod, b
}
