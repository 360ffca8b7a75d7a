package jobs

import (
	"path/filepath"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/internal/workload"
)

// withLedger starts the controller, and returns a namespace with the lock ledger.
func withLedger(t *testing.T) string {
	t.Helper()
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	ns := testEnv.Namespace(t)
	fixture.Must(t, admin.Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}, Spec: v1alpha1.DistLockSpec{Remember: 5}}))
	return ns
}

func kubectl(t *testing.T, args ...string) {
	t.Helper()
	_, err := testEnv.Kubectl(t.Context(), args...)
	fixture.Must(t, err)
}

// settled reports whether a Job is finished and not suspended.
func settled(j *batchv1.Job) bool {
	return (fixture.HasCondition(j, batchv1.JobComplete) || fixture.HasCondition(j, batchv1.JobFailed)) && !*j.Spec.Suspend
}

func waiting(j *batchv1.Job) bool { return fixture.HasCondition(j, batchv1.JobSuspended) }

func podsIn(t *testing.T, ns string) []corev1.Pod {
	t.Helper()
	var pods corev1.PodList
	fixture.Must(t, admin.List(t.Context(), &pods, client.InNamespace(ns)))
	return pods.Items
}

// annotatedJob creates a Job on ledger with one more annotation.
func annotatedJob(t *testing.T, ns, name, key, value string, command ...string) {
	t.Helper()
	j := newJob(ns, name, command...)
	j.Annotations[key] = value
	fixture.Must(t, admin.Create(t.Context(), j))
}

// hold acquires a lock until release is called.
func hold(t *testing.T, ns, lock string) (release func()) {
	t.Helper()
	claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: ns, GenerateName: "holder-"}, Spec: v1alpha1.LockClaimSpec{LockName: lock}}
	fixture.Must(t, admin.Create(t.Context(), claim))
	fixture.AwaitAny(t, admin, ns, "as expected", func(c *v1alpha1.LockClaim) bool { return c.UID == claim.UID && c.Status.FencingToken > 0 })
	return func() { fixture.Must(t, admin.Delete(t.Context(), claim)) }
}

// A resumed Job has no Suspended condition.
func TestJobs_NoSuspendedConditionAfterResume(t *testing.T) {
	ns := withLedger(t)
	release := hold(t, ns, "ledger")
	jobOn(t, ns, "hook", "sleep", "1000")
	untilJob(t, ns, "hook", waiting)
	release()
	if j := untilJob(t, ns, "hook", runs); len(j.Status.Conditions) > 0 {
		t.Errorf("the running Job has the conditions %+v", j.Status.Conditions)
	}
}

// Evicted work that exits with code 0 is retried and not recorded.
func TestRunOnce_EvictedPodExitsWithZero_Slow(t *testing.T) {
	for name, outage := range map[string]bool{"with the controller": false, "during a controller outage": true} {
		t.Run(name, func(t *testing.T) {
			ns, started := withLedger(t), filepath.Join(t.TempDir(), "started")
			invariants.Enforce(t, admin, ns)
			annotatedJob(t, ns, "migration", v1alpha1.OnceAnnotation, "schema-42", "sh", "-c", "trap 'exit 0' TERM; touch "+started+"; sleep 1000 & wait")
			first := fixture.AwaitAny(t, admin, ns, "as expected", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodRunning })
			testEnv.Shell(t, "", ns, "until [ -e "+started+" ]; do sleep 0.05; done")
			if outage {
				kubectl(t, "delete", "pods", "--all", "-n", v1alpha1.ControllerNamespace)
			}
			fixture.Must(t, admin.SubResource("eviction").Create(t.Context(), first, &policyv1.Eviction{}))
			if err := admin.Status().Patch(t.Context(), first, client.RawPatch(types.MergePatchType, []byte(`{"status": {"phase": "Succeeded"}}`)), client.DryRunAll); err == nil && first.Status.Phase == corev1.PodSucceeded {
				t.Error("the evicted pod can succeed")
			}
			testEnv.RunController(t)
			if j := untilJob(t, ns, "migration", func(j *batchv1.Job) bool { return settled(j) || j.Status.Failed == 1 && runs(j) }); settled(j) {
				t.Errorf("the interrupted Job has finished: %+v", j.Status)
			}
			if l := fixture.AwaitAny(t, admin, ns, "as expected", func(*v1alpha1.DistLock) bool { return true }); len(l.Status.Done) > 0 {
				t.Errorf("the lock has recorded %q", l.Status.Done)
			}
		})
	}
}

// Workloads that were created before the gate are brought up to date.
func TestAdoption_WorkloadsFromBeforeTheGate_Slow(t *testing.T) {
	ns := withLedger(t)
	hold(t, ns, "ledger")
	withoutGate(t, func() {
		typed := newJob(ns, "typed", "true")
		fixture.Must(t, admin.Create(t.Context(), &batchv1.CronJob{
			ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "old"},
			Spec:       batchv1.CronJobSpec{Schedule: "0 0 1 1 *", JobTemplate: batchv1.JobTemplateSpec{ObjectMeta: metav1.ObjectMeta{Annotations: typed.Annotations}, Spec: typed.Spec}},
		}))
		typed = newJob(ns, "typed", "true")
		typed.Annotations[v1alpha1.IfHeldAnnotation], typed.Spec.Suspend = "skip", new(true)
		fixture.Must(t, admin.Create(t.Context(), typed))
	})

	cron := fixture.AwaitAny(t, admin, ns, "as expected", func(c *batchv1.CronJob) bool { return c.Generation > 1 })
	fixture.Must(t, admin.Create(t.Context(), &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "triggered"}, Spec: cron.Spec.JobTemplate.Spec}))
	fixture.AwaitAny(t, admin, ns, "as expected", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Queue) == 1 && l.Status.Queue[0].Ref.Name == "triggered"
	})
	untilJob(t, ns, "typed", workload.IsHeldBack)
	testEnv.Shell(t, t.TempDir(), ns, `kubectl patch job typed -p '{"spec": {"suspend": false}}'`)
	untilJob(t, ns, "typed", func(j *batchv1.Job) bool { return fixture.HasCondition(j, batchv1.JobFailed) })
}

func TestBackupRecipe_LimitsJobsAcrossNamespaces(t *testing.T) {
	const job = `{"apiVersion": "batch/v1", "kind": "Job", "metadata": {"generateName": "backup-", "annotations": {"distlock.dev/lock": "locks/backups"}},
		"spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "x", "command": ["sleep", "600"]}]}}}}`
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	out := testEnv.Shell(t, t.TempDir(), testEnv.Namespace(t), `kubectl create namespace team-a; kubectl create namespace team-b
`+env.Commands(t, "docs/jobs/integrations.md", "backups")+`
		for namespace in team-a team-b team-b; do echo '`+job+`' | kubectl create -n $namespace -f -; done
		kubectl wait -n locks distlock/backups --for=jsonpath='{.status.waiting}'=1 --timeout=2m
		kubectl get -n locks distlock/backups -o jsonpath='{.status.holders[*].mode}'
		kubectl delete namespace team-a team-b --wait=false >/dev/null`)
	if strings.Count(out, "Shared") != 2 {
		t.Errorf("want two holders and one waiter, got: %s", out)
	}
}
