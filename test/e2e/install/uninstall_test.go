// Package install runs the commands that the pages on installing and uninstalling give to users.
package install

import (
	"context"
	"os"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var testEnv *env.Env

func TestMain(m *testing.M) {
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) error { testEnv = e; return nil }, env.Pods))
}

// Uninstalling neither stops nor starts any Job.
func TestUninstall_LeavesJobsUnchanged(t *testing.T) {
	env.RequireMutatingPolicies(t, testEnv.Cluster)
	ns := testEnv.Namespace(t)
	testEnv.RunController(t)
	create(t, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}})
	for name, lock := range map[string]string{"ordinary": "", "paused": "", "holder": "ledger"} {
		create(t, fixture.Job(ns, name, lock))
	}
	paused := get(t, ns, "paused", func(*batchv1.Job) bool { return true })
	fixture.Must(t, testEnv.Client().Patch(t.Context(), paused, client.RawPatch("application/merge-patch+json", []byte(`{"spec":{"suspend":true}}`))))
	ordinary := get(t, ns, "ordinary", fixture.Running)
	holder := get(t, ns, "holder", fixture.Running)
	create(t, fixture.Job(ns, "waiter", "ledger"))
	waiter := get(t, ns, "waiter", func(j *batchv1.Job) bool { return len(j.Status.Conditions) > 0 })

	heldBack := fixture.Job(ns, "held-back", "ledger")
	heldBack.Spec.Suspend = new(true)
	create(t, heldBack)

	cron, run := lockedCronJob(t, ns)
	addPriorityLevel(t)

	t.Log(testEnv.Shell(t, env.Root(t), ns, env.Commands(t, "docs/getting-started/uninstall.md", "uninstall")))
	fixture.Must(t, testEnv.AwaitPolicies(t.Context())) // they are gone a moment after their deletion

	for _, was := range []*batchv1.Job{ordinary, holder, waiter} {
		now := get(t, ns, was.Name, func(*batchv1.Job) bool { return true })
		if now.Generation != was.Generation || fixture.Suspended(now) != fixture.Suspended(was) || now.UID != was.UID {
			t.Errorf("%s: generation %d, suspended %t; before %d and %t", was.Name, now.Generation, fixture.Suspended(now), was.Generation, fixture.Suspended(was))
		}
	}
	noFinalizers(t, ns)
	if left := testEnv.Shell(t, t.TempDir(), ns, "kubectl get flowschemas,prioritylevelconfigurations -o name"); strings.Contains(left, "distlock") {
		t.Errorf("flow control objects of DistLock are left in:\n%s", left)
	}

	dir := t.TempDir()
	if out := testEnv.Shell(t, dir, ns, env.Commands(t, "docs/getting-started/uninstall.md", "waiting")); out != ns+" waiter\n" {
		t.Errorf("listed as waiting: %q, want only the waiter", out)
	}
	testEnv.Shell(t, dir, ns, env.Commands(t, "docs/getting-started/uninstall.md", "resume"))
	get(t, ns, "waiter", fixture.Running)
	if !fixture.Suspended(get(t, ns, "paused", func(*batchv1.Job) bool { return true })) {
		t.Error("a Job that was never behind a lock was started")
	}
	create(t, fixture.Job(ns, "later", "ledger"))
	get(t, ns, "later", fixture.Running) // the annotation has no meaning now

	testEnv.Shell(t, dir, ns, env.Commands(t, "docs/getting-started/uninstall.md", "cleanup"))
	fixture.Must(t, testEnv.Client().Get(t.Context(), client.ObjectKeyFromObject(cron), cron))
	run = get(t, ns, run.Name, func(*batchv1.Job) bool { return true })
	if copies := cron.Spec.JobTemplate.Spec.Template.Annotations; len(copies) > 0 || len(cron.Annotations) != 2 {
		t.Errorf("the CronJob has %v, and its pod template %v", cron.Annotations, copies)
	}
	if run.Annotations[v1alpha1.LockAnnotation] != "" || run.Labels[v1alpha1.GatedLabel] != "" {
		t.Errorf("its run still has %v and %v", run.Annotations, run.Labels)
	}
}

// lockedCronJob creates a CronJob whose request overrides its jobTemplate's, and a run that holds its lock.
func lockedCronJob(t *testing.T, ns string) (*batchv1.CronJob, *batchv1.Job) {
	t.Helper()
	cron := &batchv1.CronJob{ObjectMeta: fixture.Job(ns, "nightly", "reports").ObjectMeta, Spec: batchv1.CronJobSpec{Schedule: "0 0 1 1 *"}}
	cron.Annotations[v1alpha1.ModeAnnotation] = "Shared"
	cron.Spec.JobTemplate.Annotations, cron.Spec.JobTemplate.Spec = map[string]string{v1alpha1.ModeAnnotation: "Exclusive"}, fixture.Job(ns, "", "").Spec
	create(t, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "reports"}})
	create(t, cron)
	testEnv.Shell(t, t.TempDir(), ns, "kubectl create job run --from=cronjob/nightly")
	return cron, get(t, ns, "run", fixture.Running)
}

func create(t *testing.T, o client.Object) {
	t.Helper()
	fixture.Must(t, testEnv.Client().Create(t.Context(), o))
}

// get waits until a Job satisfies a condition.
func get(t *testing.T, ns, name string, wanted func(*batchv1.Job) bool) *batchv1.Job {
	t.Helper()
	return fixture.In(t, testEnv.Client(), ns).AwaitJob(name, "as expected", wanted)
}

// noFinalizers checks that no object has a finalizer of DistLock.
func noFinalizers(t *testing.T, ns string) {
	t.Helper()
	out, err := testEnv.Kubectl(t.Context(), "get", "jobs,cronjobs,pods", "-n", ns, "-o", "jsonpath={range .items[*]}{.kind} {.metadata.name} {.metadata.finalizers}{\"\\n\"}{end}")
	fixture.Must(t, err)
	if strings.Contains(string(out), "distlock") {
		t.Errorf("finalizers: %s", out)
	}
}
