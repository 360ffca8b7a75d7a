package docs

import (
	"strconv"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const fencing = "docs/locks/fencing.md"

// The API server rejects the write of the lock's previous holder.
func TestFencing_Walkthrough(t *testing.T) {
	// Install the policy before the parallel tests start, because older API servers can crash if they compile one under load.
	probe := namespace(t)
	testEnv.Shell(t, env.Root(t), probe, env.Commands(t, fencing, "install")+"kubectl apply -f config/samples/fenced.yaml")
	awaitOutput(t, probe, "kubectl annotate configmap report fence.distlock.dev/token=invalid --dry-run=server 2>&1 | grep -c distlock-fence", "1")

	t.Parallel()
	testEnv.RunController(t)
	followPage(t, namespace(t), read(t, path(t, fencing)))
}

// After a Node is deleted, a replacement pod has the lost pod's token. With the documented setting, the Job fails
// instead, and the next Job gets a greater token. The cases share one Node, because Kubernetes takes up to a minute
// to collect its pods.
func TestFencing_NodeDeleted_Slow(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	c := testEnv.Client()
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "deleted"}}
	fixture.Must(t, c.Create(t.Context(), node))
	retrying := fixture.Job("", "report", "report", "sleep", "60")
	retrying.Spec.BackoffLimit = new(int32(2))
	retrying.Spec.Template.Spec.NodeName = node.Name
	documented := retrying.DeepCopy()
	advice := section(t, read(t, path(t, fencing)), "Protect a Job against Node deletion")
	fixture.Must(t, yaml.UnmarshalStrict([]byte(matches(advice, "set `(.*?)`", "$1")[0]), &documented.Spec))

	replaced := startWithoutKubelet(t, retrying)
	lost := startWithoutKubelet(t, documented)
	fixture.Must(t, c.Delete(t.Context(), node))

	if next := awaitNextPod(t, replaced); podToken(t, next) != podToken(t, replaced) {
		t.Errorf("without protection, pod %s has the token %d, want %d again", next.Name, podToken(t, next), podToken(t, replaced))
	}
	if next := awaitNextPod(t, lost); podToken(t, next) <= podToken(t, lost) {
		t.Fatalf("pod %s has the token %d after %d", next.Name, podToken(t, next), podToken(t, lost))
	}
	awaitOutput(t, lost.Namespace, `kubectl get job report -o jsonpath='{.status.conditions[?(@.type=="Failed")].reason}'`, batchv1.JobReasonBackoffLimitExceeded)
}

// startWithoutKubelet creates a Job and its lock in a new namespace, reports its pod as running, and queues another Job.
func startWithoutKubelet(t *testing.T, j *batchv1.Job) *corev1.Pod {
	t.Helper()
	c, lockName := testEnv.Client(), j.Annotations[v1alpha1.LockAnnotation]
	j.Namespace = namespace(t)
	fixture.In(t, c, j.Namespace).CreateLock(lockName)
	fixture.Must(t, c.Create(t.Context(), j))
	pod := fixture.AwaitAny(t, c, j.Namespace, "with a token", func(p *corev1.Pod) bool { return podToken(t, p) > 0 })
	patch := client.MergeFrom(pod.DeepCopy())
	pod.Status.Phase = corev1.PodRunning
	fixture.Must(t, c.Status().Patch(t.Context(), pod, patch))
	fixture.Must(t, c.Create(t.Context(), fixture.Job(j.Namespace, "next", lockName, "true")))
	return pod
}

func podToken(t *testing.T, p *corev1.Pod) int64 {
	t.Helper()
	token, err := strconv.ParseInt(p.Annotations[v1alpha1.TokenAnnotation], 10, 64)
	fixture.Must(t, err)
	return token
}

func awaitNextPod(t *testing.T, lost *corev1.Pod) *corev1.Pod {
	t.Helper()
	return fixture.AwaitAny(t, testEnv.Client(), lost.Namespace, "other than "+lost.Name, func(p *corev1.Pod) bool { return p.UID != lost.UID })
}
