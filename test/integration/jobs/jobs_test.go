// Package jobs tests the controller binary on every supported Kubernetes version. See `make compat`.
package jobs

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

var (
	testEnv *env.Env
	admin   client.WithWatch
)

func TestMain(m *testing.M) {
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) error {
		testEnv, admin = e, e.Client()
		e.StopGate() // the controller serves it in this test
		return nil
	}, env.Pods))
}

// Jobs run one at a time, and a revoked Job runs again.
func TestJobs_MutualExclusionAndRevoke(t *testing.T) {
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	ns := testEnv.Namespace(t)
	invariants.Enforce(t, admin, ns)
	fixture.Must(t, admin.Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}}))
	if first := jobOn(t, ns, "first", "sleep", "1000"); !ptr.Deref(first.Spec.Suspend, false) {
		t.Error("a Job with a lock was created, and is not suspended")
	}
	one := fixture.Token(untilJob(t, ns, "first", runs))
	jobOn(t, ns, "second", "true")
	l := fixture.AwaitAny(t, admin, ns, "as expected", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })

	fixture.Must(t, admin.Status().Patch(t.Context(), l, client.RawPatch(types.JSONPatchType, fmt.Appendf(nil,
		`[{"op": "add", "path": "/status/holders/0/revokeTime", "value": %q}]`, time.Now().UTC().Format(metav1.RFC3339Micro)))))
	two := fixture.Token(untilJob(t, ns, "second", func(j *batchv1.Job) bool { return j.Status.Succeeded == 1 }))
	three := fixture.Token(untilJob(t, ns, "first", func(j *batchv1.Job) bool { return runs(j) && fixture.Token(j) != one }))
	if one >= two || two >= three {
		t.Errorf("the tokens are %d, %d, %d", one, two, three)
	}
}

// A Job that gives up waiting fails without a pod.
func TestTimeout_JobFailsWithoutPod(t *testing.T) {
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	ns := testEnv.Namespace(t)
	invariants.Enforce(t, admin, ns)
	fixture.Must(t, admin.Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}}))
	jobOn(t, ns, "holder", "sleep", "1000")
	untilJob(t, ns, "holder", runs)
	for reason, asks := range map[string][2]string{
		v1alpha1.ReasonLockHeld:    {v1alpha1.IfHeldAnnotation, v1alpha1.SkipIfHeld},
		v1alpha1.ReasonWaitTimeout: {v1alpha1.WaitTimeoutAnnotation, "1s"},
	} {
		j := newJob(ns, strings.ToLower(reason), "true")
		j.Annotations[asks[0]] = asks[1]
		fixture.Must(t, admin.Create(t.Context(), j))
		failed := untilJob(t, ns, j.Name, func(j *batchv1.Job) bool {
			return settled(j) && slices.ContainsFunc(j.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == batchv1.JobFailed && c.Reason == reason })
		})
		if len(podsIn(t, ns)) > 1 || failed.Spec.Template.Annotations[v1alpha1.TokenAnnotation] != "" {
			t.Errorf("%s has had a pod, or the lock: %+v", j.Name, failed.Status)
		}
		if failed.Status.Failed != 1 { // some tools read only the counts
			t.Errorf("%s counts %d failures", j.Name, failed.Status.Failed)
		}
	}
}

// A Job whose work is already done succeeds without a pod.
func TestRunOnce_AlreadyDoneJobHasNoPod(t *testing.T) {
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	ns := testEnv.Namespace(t)
	fixture.Must(t, admin.Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}, Spec: v1alpha1.DistLockSpec{Remember: 5}}))
	for _, name := range []string{"first", "second", "indexed"} {
		j := newJob(ns, name, "true")
		j.Annotations[v1alpha1.OnceAnnotation] = "v1.2.3+abc"
		if name == "indexed" {
			j.Spec.CompletionMode, j.Spec.Completions = new(batchv1.IndexedCompletion), new(int32(3))
		}
		fixture.Must(t, admin.Create(t.Context(), j))
		ended := untilJob(t, ns, name, settled)
		mentionsSuspension := slices.ContainsFunc(ended.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == batchv1.JobSuspended })
		if !fixture.Complete(ended) || mentionsSuspension || ended.Status.Succeeded != *ended.Spec.Completions {
			t.Errorf("%s does not look like a completed Job: %+v", name, ended.Status)
		}
	}
	fixture.AwaitAny(t, admin, ns, "as expected", func(e *eventsv1.Event) bool {
		return e.Regarding.Name == "second" && e.Reason == "AlreadyDone" && strings.Contains(e.Note, "v1.2.3+abc")
	})
	if pods := podsIn(t, ns); len(pods) != 1 {
		t.Errorf("got %d pods, want only that of the first Job", len(pods))
	}
}

// A Job's pods learn what they were granted, for each lock type.
func TestJobs_VariablesForEachLockType(t *testing.T) {
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	ns, shared := testEnv.Namespace(t), testEnv.Namespace(t)
	for in, specs := range map[string]map[string]v1alpha1.DistLockSpec{
		ns:     {"phones": {Slots: []string{"pixel"}}, "disk": {}, "network": {}, "orders": {PerKey: true}},
		shared: {"ledger": {AllowedNamespaces: []string{ns}}},
	} {
		for name, spec := range specs {
			fixture.Must(t, admin.Create(t.Context(), &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: in, Name: name}, Spec: spec}))
		}
	}
	for lock, slot := range map[string]string{"phones": "pixel", "disk,network": "", "orders.4711": "", shared + "/ledger": ""} {
		j := newJob(ns, "job-"+strings.NewReplacer(",", "-", "/", "-").Replace(lock), "sh", "-c",
			fmt.Sprintf(`[ "$DISTLOCK_NAME $DISTLOCK_SLOT" = "%s %s" ] && [ "$DISTLOCK_FENCING_TOKEN" -gt 0 ]`, lock, slot))
		j.Annotations[v1alpha1.LockAnnotation], j.Spec.BackoffLimit = lock, ptr.To[int32](0)
		fixture.Must(t, admin.Create(t.Context(), j))
		ended := untilJob(t, ns, j.Name, func(j *batchv1.Job) bool { return j.Status.Succeeded+j.Status.Failed > 0 })
		if ended.Status.Succeeded != 1 {
			t.Errorf("%s: the pod did not find what it got: %+v", lock, ended.Status)
		}
	}
}

// config/default was applied to an older Kubernetes, which rejects part of it.
func TestInstall_WrongGateReported_Slow(t *testing.T) {
	older, err := testEnv.NeedsWebhook()
	fixture.Must(t, err)
	if !older {
		t.Skip("needs Kubernetes 1.35 or earlier, where config/default does not work")
	}
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	_, err = testEnv.Kubectl(t.Context(), "delete", "mutatingwebhookconfiguration", policy.WebhookName)
	fixture.Must(t, err)
	fixture.AwaitAny(t, admin, v1alpha1.ControllerNamespace, "as expected", func(e *eventsv1.Event) bool {
		return strings.Contains(e.Note, "apply config/older instead of config/default")
	})
	fixture.Must(t, testEnv.Install(t.Context(), env.Root(t)))
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	// The gate survives reapplying the manifests, because they contain no CA bundle.
	fixture.Must(t, testEnv.Install(t.Context(), env.Root(t)))
	jobOn(t, testEnv.Namespace(t), "job", "true")
}

// The quickstart tells users to wait for these lines before they create Jobs.
func TestController_LogsReadiness(t *testing.T) {
	testEnv.RunController(t)
	byWebhook, err := testEnv.NeedsWebhook()
	fixture.Must(t, err)
	pod := fixture.AwaitAny(t, admin, v1alpha1.ControllerNamespace, "as expected", func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodRunning })
	fixture.Must(t, fixture.Poll(t.Context(), func(context.Context) (bool, error) {
		log, err := os.ReadFile(testEnv.Pods.LogFile(pod, pod.Spec.Containers[0].Name))
		return strings.Contains(string(log), "Starting workers") && strings.Contains(string(log), "Serving the webhook") == byWebhook, err
	}))
	jobOn(t, testEnv.Namespace(t), "job", "true")
}

// CronJobs can be suspended while the controller is down.
func TestCronJobs_SuspendWithoutController(t *testing.T) {
	testEnv.RunController(t)
	fixture.Must(t, testEnv.AwaitGate(t.Context()))
	ns := testEnv.Namespace(t)
	cron := &batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "cron", Annotations: map[string]string{v1alpha1.LockAnnotation: "ledger"}},
		Spec:       batchv1.CronJobSpec{Schedule: "0 0 1 1 *", JobTemplate: batchv1.JobTemplateSpec{Spec: newJob(ns, "job", "true").Spec}},
	}
	fixture.Must(t, admin.Create(t.Context(), cron))
	_, err := testEnv.Kubectl(t.Context(), "delete", "pods", "--all", "-n", v1alpha1.ControllerNamespace)
	fixture.Must(t, err)
	fixture.Must(t, admin.Patch(t.Context(), cron, client.RawPatch(types.MergePatchType, []byte(`{"spec": {"suspend": true}}`))))
}

func runs(j *batchv1.Job) bool { return !ptr.Deref(j.Spec.Suspend, false) && j.Status.Active == 1 }

func jobOn(t *testing.T, ns, name string, command ...string) *batchv1.Job {
	t.Helper()
	return fixture.In(t, admin, ns).CreateJob(newJob(ns, name, command...))
}

func newJob(ns, name string, command ...string) *batchv1.Job {
	return fixture.WithGrace(1, fixture.Job(ns, name, "ledger", command...))
}

func untilJob(t *testing.T, ns, name string, wanted func(*batchv1.Job) bool) *batchv1.Job {
	t.Helper()
	return fixture.In(t, admin, ns).AwaitJob(name, "as expected", wanted)
}
