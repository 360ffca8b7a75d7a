package policy

import (
	"context"
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func expectWarningOnCreate(t *testing.T, want string, objects ...client.Object) {
	t.Helper()
	for _, o := range objects {
		expectWarning(t, want, func(c client.Client) error { return c.Create(t.Context(), o) })
	}
}

// A lock on another kind of workload causes a warning that gives the alternative.
func TestWarnWorkloads_UnsupportedKind(t *testing.T) {
	const alternative = "kubectl distlock run LOCK"
	for key, want := range map[string]string{v1alpha1.LockAnnotation: alternative, "distlock.io/lock": alternative, "distribution": ""} {
		plain := metav1.ObjectMeta{Namespace: "default", Name: "app"}
		annotated := metav1.ObjectMeta{Namespace: "default", Name: "app", Annotations: map[string]string{key: "nightly"}}
		selector := &metav1.LabelSelector{MatchLabels: map[string]string{"app": "x"}}
		pods := func(edits ...edit) corev1.PodTemplateSpec {
			template := newTemplate(append(edits, labelPods("app", "x"))...).Spec.Template
			template.Spec.RestartPolicy = corev1.RestartPolicyAlways
			return template
		}
		helmTest := &corev1.Pod{ObjectMeta: *annotated.DeepCopy(), Spec: pods().Spec}
		helmTest.Annotations["helm.sh/hook"] = "test" // admission rejects other pods without an owner
		expectWarningOnCreate(t, want,
			helmTest,
			&appsv1.Deployment{ObjectMeta: annotated, Spec: appsv1.DeploymentSpec{Selector: selector, Template: pods()}},
			&appsv1.StatefulSet{ObjectMeta: plain, Spec: appsv1.StatefulSetSpec{Selector: selector, Template: pods(annotatePods(key, "nightly"))}},
			&appsv1.DaemonSet{ObjectMeta: plain, Spec: appsv1.DaemonSetSpec{Selector: selector, Template: pods(annotatePods(key, "nightly"))}})
	}
}

// A lock on the custom resource of a batch operator causes the same warning. The CRDs are stand-ins without a schema.
func TestWarnWorkloads_CustomResource(t *testing.T) {
	for name, kind := range map[string]schema.GroupVersionKind{
		"JobSet":           {Group: "jobset.x-k8s.io", Version: "v1alpha2", Kind: "JobSet"},
		"MPIJob":           {Group: "kubeflow.org", Version: "v2beta1", Kind: "MPIJob"},
		"SparkApplication": {Group: "sparkoperator.k8s.io", Version: "v1beta2", Kind: "SparkApplication"},
		"Volcano Job":      {Group: "batch.volcano.sh", Version: "v1alpha1", Kind: "Job"},
	} {
		crd := &unstructured.Unstructured{}
		fixture.Must(t, yaml.Unmarshal(fmt.Appendf(nil, standInCRD, strings.ToLower(kind.Kind)+"s", kind.Group, kind.Version, kind.Kind), crd))
		fixture.Must(t, admin.Create(t.Context(), crd))
		t.Cleanup(func() { fixture.Must(t, admin.Delete(context.WithoutCancel(t.Context()), crd)) })
		work := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{}}}
		work.SetGroupVersionKind(kind)
		work.SetNamespace("default")
		work.SetName("work")
		fixture.Until(t, name+" is served", func() bool { return admin.Create(t.Context(), work.DeepCopy(), client.DryRunAll) == nil })
		expectWarningOnCreate(t, "", work.DeepCopy())
		work.SetAnnotations(map[string]string{v1alpha1.LockAnnotation: "gpus"})
		expectWarningOnCreate(t, "distlock.dev/lock has no effect on a "+name+", which runs without a lock", work)
	}
}

// standInCRD is the format of a CRD. Its arguments are the plural, the group, the version and the kind.
const standInCRD = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[1]s.%[2]s, annotations: {api-approved.kubernetes.io: unapproved}}
spec:
  group: %[2]s
  scope: Namespaced
  names: {kind: %[4]s, plural: %[1]s}
  versions: [{name: %[3]s, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
`

// A lock on a workload with replicas points to the startup lock.
func TestWarnWorkloads_PointsToStartupLock(t *testing.T) {
	pods := newTemplate(labelPods("app", "x"), annotatePods(v1alpha1.LockAnnotation, "nightly")).Spec.Template
	pods.Spec.RestartPolicy = corev1.RestartPolicyAlways
	expectWarningOnCreate(t, "--until-ready in an init container: https://github.com/distlock-dev/distlock/blob/main/docs/services/startup.md", &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "app"},
		Spec:       appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: pods.Labels}, Template: pods},
	})
}

// A similar key that does not end like a request annotation causes a warning. Admission and the Go code agree on those keys.
func TestWarnWorkloads_MisspellingsAgreeWithGo(t *testing.T) {
	for correct, keys := range map[string][]string{
		v1alpha1.LockAnnotation: {"dist-lock-ttl", "distlock.io"},
		v1alpha1.ModeAnnotation: {"distlock.io/modes"},
		"":                      {v1alpha1.FenceAnnotation, "example.com/lock", "example.com/distlock", "disk-lock", "disk.example.com/mode", "distlock.example.com/owner"},
	} {
		for _, key := range keys {
			if got, misspelled := grammar.MisspelledAnnotation(key); got != correct || misspelled != (correct != "") {
				t.Errorf("MisspelledAnnotation(%q) = %q, want %q", key, got, correct)
			}
			want := ""
			if correct != "" {
				want = key + " is ignored; did you mean " + correct + "?"
			}
			for _, objects := range annotatedEverywhere(key) {
				expectWarningOnCreate(t, want, objects...)
			}
		}
	}
}

// A different lock in the pod template causes a warning.
func TestWarnWorkloads_OtherLockInPodTemplate(t *testing.T) {
	for name, want := range map[string]string{"other": `names DistLock "other", which is ignored`, "nightly": ""} {
		inPods := annotatePods(v1alpha1.LockAnnotation, name)
		expectWarningOnCreate(t, want, newJob("default", locked, inPods), newCronJob("default", locked, inPods))
	}
}

// Run-once work causes a warning on a Job that succeeds with its first pod.
func TestWarnWorkloads_RunOnceWithoutCompletions(t *testing.T) {
	once := annotate(v1alpha1.OnceAnnotation, "schema-42")
	workQueue := spec(func(s *batchv1.JobSpec) { s.Parallelism = new(int32(2)) })
	counted := spec(func(s *batchv1.JobSpec) { s.Parallelism, s.Completions = new(int32(2)), new(int32(2)) })
	single := spec(func(s *batchv1.JobSpec) { s.Parallelism = new(int32(1)) })
	expectWarningOnCreate(t, "spec.completions", newJob("default", locked, once, workQueue), newCronJob("default", locked, once, workQueue))
	expectWarningOnCreate(t, "", newJob("default", locked, once, counted), newJob("default", locked, once, single),
		newJob("default", locked, annotate(v1alpha1.ModeAnnotation, "Shared"), workQueue))
}

// An ignored value of the done annotation causes a warning.
func TestWarnWorkloads_IgnoredDoneValue(t *testing.T) {
	for value, want := range map[string]string{"yes": `set it to "true"`, "True": "", "false": ""} {
		claim := newClaim("default", "once", nil)
		claim.Spec.Once, claim.Annotations = "schema-42", map[string]string{v1alpha1.DoneAnnotation: value}
		expectWarningOnCreate(t, want, claim)
	}
}

// Locking a CronJob with an active run causes a warning, and so does suspending it.
func TestWarnCronJobs_ActiveRun(t *testing.T) {
	cron := newCronJob(newNamespace(t))
	job := newJob(cron.Namespace, spec(func(s *batchv1.JobSpec) { s.Suspend = new(true) }))
	fixture.Must(t, admin.Create(t.Context(), cron))
	fixture.Must(t, admin.Create(t.Context(), job))
	addLock := func(c client.Client) error {
		return c.Patch(t.Context(), cron.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(`{"metadata": {"annotations": {"distlock.dev/lock": "nightly"}}}`)))
	}
	expectWarning(t, "", addLock)
	cron.Status.Active = []corev1.ObjectReference{{Kind: "Job", Namespace: job.Namespace, Name: job.Name, UID: job.UID}}
	fixture.Must(t, admin.Status().Update(t.Context(), cron))
	expectWarning(t, "Job "+job.Name+" was created before this change", addLock)
	fixture.Must(t, addLock(admin))
	expectWarning(t, "", addLock)

	suspend := func(c client.Client) error {
		return c.Patch(t.Context(), cron.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(`{"spec": {"suspend": true}}`)))
	}
	expectWarning(t, "does not stop active runs, such as Job "+job.Name, suspend)
	fixture.Must(t, suspend(admin))
	expectWarning(t, "", suspend)
}

// Deleting a lock with run-once records causes a warning.
func TestWarnLocks_DeletingRunOnceRecords(t *testing.T) {
	l := newLock(newNamespace(t), "db")
	fixture.Must(t, admin.Create(t.Context(), l))
	l.Status.Done = []string{"schema-41", "schema-42"}
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	expectWarning(t, `"schema-42" can run again`, func(c client.Client) error { return c.Delete(t.Context(), l) })
}

// Deleting a parent warns about the run-once records of its keys, but only if they can have any.
func TestWarnLocks_DeletingRecordsOfKeys(t *testing.T) {
	for remember, want := range map[int32]bool{0: false, 10: true} {
		l := newLock(newNamespace(t), "orders")
		l.Spec = v1alpha1.DistLockSpec{PerKey: true, Remember: remember}
		fixture.Must(t, admin.Create(t.Context(), l))
		messages := &warnings{}
		c, err := clientWith(rest.ImpersonationConfig{UserName: authorUser}, messages)
		fixture.Must(t, err)
		fixture.Must(t, c.Delete(t.Context(), l))
		if got := strings.Join(messages.all(), "\n"); strings.Contains(got, "run-once records of its keys") != want {
			t.Errorf("with remember: %d, got the warnings %q", remember, got)
		}
	}
}

// A maxHoldPolicy without maxHoldSeconds causes a warning.
func TestWarnLocks_MaxHoldPolicyWithoutLimit(t *testing.T) {
	for want, limit := range map[string]*int32{"no effect without spec.maxHoldSeconds": nil, "": new(int32(60))} {
		l := newLock("default", "limited")
		l.Spec.MaxHoldPolicy, l.Spec.MaxHoldSeconds = v1alpha1.MaxHoldFail, limit
		expectWarningOnCreate(t, want, l)
	}
}

// Without a limit, Requeue still applies to other revocations, and Fail to the limit of a hub.
func TestWarnLocks_MaxHoldPolicyWithOtherEffect(t *testing.T) {
	for _, spec := range []v1alpha1.DistLockSpec{
		{MaxHoldPolicy: v1alpha1.MaxHoldRequeue},
		{MaxHoldPolicy: v1alpha1.MaxHoldFail, Hub: &v1alpha1.Hub{Name: "main"}},
	} {
		l := newLock("default", "limited")
		l.Spec = spec
		expectWarningOnCreate(t, "", l)
	}
}

// A maxHoldPolicy also applies to a start timeout, unless that is zero.
func TestWarnLocks_MaxHoldPolicyWithStartTimeout(t *testing.T) {
	for want, timeout := range map[string]int32{"no effect": 0, "": 60} {
		l := newLock("default", "limited")
		l.Spec.MaxHoldPolicy = v1alpha1.MaxHoldFail
		l.Spec.StartTimeoutSeconds = &timeout
		expectWarningOnCreate(t, want, l)
	}
}

// A revocation terminates pods, which a FailJob rule can turn into a failure of the Job.
func TestWarnWorkloads_FailJobOnTermination(t *testing.T) {
	rule := func(action batchv1.PodFailurePolicyAction, operator batchv1.PodFailurePolicyOnExitCodesOperator, codes ...int32) batchv1.PodFailurePolicyRule {
		return batchv1.PodFailurePolicyRule{Action: action, OnExitCodes: &batchv1.PodFailurePolicyOnExitCodesRequirement{Operator: operator, Values: codes}}
	}
	policy := func(rules ...batchv1.PodFailurePolicyRule) edit {
		return spec(func(s *batchv1.JobSpec) { s.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: rules} })
	}
	const want = "a revocation of the lock can fail the Job"
	unlessRetriable := rule("FailJob", "NotIn", 42)
	expectWarningOnCreate(t, want, newJob("default", locked, policy(unlessRetriable)), newCronJob("default", locked, policy(rule("FailJob", "In", 137))))
	expectWarningOnCreate(t, "", newJob("default", policy(unlessRetriable)), newJob("default", locked, policy(rule("FailJob", "In", 42))),
		newJob("default", locked, policy(rule("Count", "In", 137, 143), unlessRetriable)),
		newJob("default", locked, policy(rule("Ignore", "In", 137, 143), unlessRetriable)))
	// An Ignore rule would retry an OOM kill forever.
	expectWarningOnCreate(t, "the action Count for these codes", newJob("default", locked, policy(unlessRetriable)))
}

// The annotations of a client's claim are not checked, because that would slow every request for a busy lock.
func TestWarnWorkloads_ClaimOfClient(t *testing.T) {
	for id, want := range map[string]string{"": "kubectl explain lockclaim.spec", "client": ""} {
		claim := newClaim("default", "annotated", nil)
		claim.Annotations = map[string]string{"distlock.dev/if-held": "Skip"}
		claim.Spec.Client = id
		expectWarningOnCreate(t, want, claim)
	}
}
