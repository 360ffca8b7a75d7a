package ecosystem

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/ecosystem/kueue"
)

// kueueOverrides is the format string of Kueue's configuration, for the arguments of startKueue.
const kueueOverrides = `
integrations: {frameworks: [%s]}
manageJobsWithoutQueueName: %t
managedJobsNamespaceSelector:
  matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system, kueue-system, distlock-system]}]
`

// startKueue runs Kueue until the test ends.
func startKueue(t *testing.T, frameworks string, managesAllJobs bool) {
	t.Helper()
	process, err := kueue.Start(t.Context(), testEnv, t.TempDir(), fmt.Sprintf(kueueOverrides, frameworks, managesAllJobs), t.Output())
	fixture.Must(t, err)
	t.Cleanup(func() {
		process.ExitCode()
		fixture.Must(t, kueue.RemoveWebhooks(context.WithoutCancel(t.Context()), testEnv))
	})
}

// tenant is a namespace with the lock ledger and a queue.
type tenant struct {
	*testing.T
	namespace, dir string
}

func newTenant(t *testing.T, queue string) tenant {
	t.Helper()
	n := tenant{t, testEnv.Namespace(t), t.TempDir()}
	createLock(t, n.namespace, "ledger")
	fixture.Must(t, kueue.CreateQueue(t.Context(), testEnv, n.namespace, queue, "BestEffortFIFO", 1))
	return n
}

// job returns a Job that records its start, and runs until finish is called.
func (n tenant) job(name, queue string, locked bool) *batchv1.Job {
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: n.namespace, Name: name}}
	if queue != "" {
		metav1.SetMetaDataLabel(&job.ObjectMeta, kueue.QueueLabel, queue)
	}
	if locked {
		metav1.SetMetaDataAnnotation(&job.ObjectMeta, v1alpha1.LockAnnotation, "ledger")
	}
	job.Spec.Template.Spec = corev1.PodSpec{RestartPolicy: corev1.RestartPolicyNever, Containers: []corev1.Container{{
		Name: "main", Image: "example.com/work",
		Command:   []string{"sh", "-c", `cd "$0"; echo "$1${DISTLOCK_FENCING_TOKEN:++token}" >>runs; until [ -e "$1" ]; do sleep 0.2; done`, n.dir, name},
		Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(kueue.JobCPU)}},
	}}}
	return job
}

func (n tenant) create(o client.Object) { fixture.Must(n.T, testEnv.Client().Create(n.Context(), o)) }

func (n tenant) finish(name string) {
	fixture.Must(n.T, os.WriteFile(filepath.Join(n.dir, name), nil, 0o600))
}

func (n tenant) awaitRuns(want ...string) {
	fixture.Until(n.T, fmt.Sprint("the runs are ", want), func() bool { return slices.Equal(wordsIn(filepath.Join(n.dir, "runs")), want) })
}

func (n tenant) awaitEvent(reason, text string) {
	fixture.Until(n.T, "there is an event "+reason, func() bool {
		var events corev1.EventList
		fixture.Must(n.T, testEnv.Client().List(n.Context(), &events, client.InNamespace(n.namespace), client.MatchingFields{"reason": reason}))
		return slices.ContainsFunc(events.Items, func(e corev1.Event) bool { return strings.Contains(e.Message, text) })
	})
}

func TestKueue_JobNeedsBothItsLockAndQuota(t *testing.T) {
	startController(t)
	startKueue(t, "batch/job, pod", false)
	for queue, label := range map[string]string{"named": "named", "default": ""} {
		t.Run(queue, func(t *testing.T) {
			n := newTenant(t, queue)
			n.create(n.job("plain", label, false))
			n.awaitRuns("plain")
			n.create(n.job("first", label, true))
			n.awaitEvent("Pending", "insufficient unused quota")
			cron := &batchv1.CronJob{ObjectMeta: n.job("second", "", true).ObjectMeta, Spec: batchv1.CronJobSpec{
				Schedule: "0 0 1 1 *", Suspend: new(true),
				JobTemplate: batchv1.JobTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: n.job("", label, false).Labels}, Spec: n.job("second", "", false).Spec},
			}}
			n.create(cron)
			_, err := testEnv.Kubectl(t.Context(), "create", "job", "second", "--from=cronjob/second", "--namespace", n.namespace)
			fixture.Must(t, err)
			n.awaitEvent("WaitingForLock", "first")
			n.awaitRuns("plain")
			n.finish("plain")
			n.awaitRuns("plain", "first+token")
			n.finish("first")
			n.awaitRuns("plain", "first+token", "second+token")
		})
	}
}

// Kueue's examples create their Jobs suspended. Such a Job is admitted and runs, also if Kueue assigns its default queue.
func TestKueue_SuspendedJob(t *testing.T) {
	startController(t)
	startKueue(t, "batch/job, pod", false)
	for queue, label := range map[string]string{"named": "named", "default": ""} {
		t.Run(queue, func(t *testing.T) {
			n := newTenant(t, queue)
			n.create(n.job("plain", label, false)) // Kueue knows the queue once this Job runs
			n.awaitRuns("plain")
			n.finish("plain")
			job := n.job("suspended", label, true)
			job.Spec.Suspend = new(true)
			n.create(job)
			n.awaitRuns("plain", "suspended+token")
			n.finish("suspended")
		})
	}
}

// A held-back Job gives up its quota as well as its lock, and gets both again after it is resumed.
func TestKueue_HeldBackJob(t *testing.T) {
	startController(t)
	startKueue(t, "batch/job, pod", false)
	n := newTenant(t, "named")
	plugin := func(arguments string) { testEnv.Shell(t, n.dir, n.namespace, env.BuildPlugin(t)+" "+arguments) }
	n.create(n.job("first", "named", true))
	n.awaitRuns("first+token")
	n.create(n.job("second", "named", true))
	plugin("pause job/first --reason=test")
	n.awaitRuns("first+token", "second+token")
	n.finish("second")
	plugin("resume job/first")
	n.awaitRuns("first+token", "second+token", "first+token")
	n.finish("first")
}

func TestKueue_WithoutThePodIntegration(t *testing.T) {
	startController(t)
	startKueue(t, "batch/job", false)
	n := newTenant(t, "named")
	n.create(n.job("work", "named", true))
	n.awaitEvent("FailedCreate", "enable the pod integration")
	n.awaitRuns()
}

func TestKueue_ManagesJobsWithoutAQueueName(t *testing.T) {
	startController(t)
	startKueue(t, "batch/job, pod", true)
	n := newTenant(t, "named")
	n.create(n.job("work", "", true))
	n.awaitEvent("QuotaBypassed", "manageJobsWithoutQueueName")
}

// Kueue stops a Job with a lock at its time limit, and the lock then passes on.
func TestKueue_MaxExecTime(t *testing.T) {
	startController(t)
	startKueue(t, "batch/job, pod", false)
	n := newTenant(t, "named")
	limited := n.job("limited", "named", true)
	limited.Labels["kueue.x-k8s.io/max-exec-time-seconds"] = "10"
	limited.Spec.BackoffLimit = new(int32(0))
	n.create(limited)
	n.awaitRuns("limited+token")
	n.create(n.job("next", "named", true))
	n.awaitEvent("MaximumExecutionTimeExceeded", "10s")
	n.awaitRuns("limited+token", "next+token")
}

// Kueue preempts a pod that then exits with code 0. The Job runs again, although the documented podFailurePolicy ignores the
// preemption, and it has no retries.
func TestKueue_PreemptedJobRunsAgain(t *testing.T) {
	startController(t)
	startKueue(t, "batch/job, pod", false)
	n := newTenant(t, "named")
	testEnv.Shell(t, n.dir, n.namespace, allowPreemption)
	job := n.job("preempted", "named", true)
	job.Spec.BackoffLimit = new(int32(0))
	job.Spec.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{{
		Action:          batchv1.PodFailurePolicyActionIgnore,
		OnPodConditions: []batchv1.PodFailurePolicyOnPodConditionsPattern{{Type: "TerminationTarget", Status: corev1.ConditionTrue}},
	}}}
	script := &job.Spec.Template.Spec.Containers[0].Command[2]
	*script = "trap 'exit 0' TERM; " + *script
	n.create(job)
	n.awaitRuns("preempted+token")

	urgent := n.job("urgent", "named", false)
	urgent.Labels["kueue.x-k8s.io/priority-class"] = "urgent"
	n.create(urgent)
	n.awaitRuns("preempted+token", "urgent")
	n.finish("urgent")
	n.awaitRuns("preempted+token", "urgent", "preempted+token")
	n.finish("preempted")
	fixture.In(t, testEnv.Client(), n.namespace).AwaitJob("preempted", "complete", fixture.Complete)
}

// allowPreemption creates the priority class urgent, whose workloads can preempt the others of the queue named.
const allowPreemption = `
kubectl patch clusterqueue "$(kubectl get localqueue named -o jsonpath={.spec.clusterQueue})" --type=merge \
  -p '{"spec": {"preemption": {"withinClusterQueue": "LowerPriority"}}}'
echo '{"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": "WorkloadPriorityClass", "metadata": {"name": "urgent"}, "value": 100}' | kubectl apply -f -`
