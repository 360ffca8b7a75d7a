package policy

import (
	"context"
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// asKubectlPatch is the field manager of kubectl patch. Changes by other managers are reverted instead of rejected: see
// reapply_test.go.
const asKubectlPatch = client.FieldOwner("kubectl-patch")

// change is a manual merge patch of a Job or its status.
type change struct {
	name   string
	status bool
	patch  string
	want   string // the rejection; empty if it is admitted
}

func (c change) try(t *testing.T, as client.Client, o client.Object) {
	t.Helper()
	t.Run(c.name, func(t *testing.T) {
		patch := client.RawPatch(types.MergePatchType, []byte(c.patch))
		fresh := o.DeepCopyObject().(client.Object)
		fresh.SetResourceVersion("")
		if c.status {
			expect(t, as.Status().Patch(t.Context(), fresh, patch, client.DryRunAll, asKubectlPatch), c.want)
			return
		}
		expect(t, as.Patch(t.Context(), fresh, patch, client.DryRunAll, asKubectlPatch), c.want)
	})
}

const (
	immutableMessage = "cannot be changed while the Job is waiting or running"
	onlyAtCreation   = "a Job can request a lock only on creation"
	suspendIsManaged = "spec.suspend: is managed by DistLock"
	replacement      = "spec.podReplacementPolicy: must remain Failed"
)

// guarded lists the changes that are rejected for both a waiting and a running Job.
var guarded = []change{
	{"its lock is taken off", false, `{"metadata": {"annotations": {"distlock.dev/lock": null}}}`, "metadata.annotations[distlock.dev/lock]: " + immutableMessage},
	{"its lock is taken off through its status", true, `{"metadata": {"annotations": {"distlock.dev/lock": null}}}`, "metadata.annotations[distlock.dev/lock]: " + immutableMessage},
	{"its lock is changed", false, `{"metadata": {"annotations": {"distlock.dev/lock": "other"}}}`, "metadata.annotations[distlock.dev/lock]: " + immutableMessage},
	{"a mode is added", false, `{"metadata": {"annotations": {"distlock.dev/mode": "Shared"}}}`, "metadata.annotations[distlock.dev/mode]: " + immutableMessage},
	{"permits are added through its status", true, `{"metadata": {"annotations": {"distlock.dev/permits": "2"}}}`, "metadata.annotations[distlock.dev/permits]: " + immutableMessage},
	{"its queue position is changed", false, `{"metadata": {"annotations": {"distlock.dev/queued-at": "2000-01-01T00:00:00.000000Z"}}}`, "metadata.annotations[distlock.dev/queued-at]: " + immutableMessage},
	{"an unknown annotation is added", false, `{"metadata": {"annotations": {"distlock.dev/unknown": ""}}}`, "metadata.annotations[distlock.dev/unknown]: " + immutableMessage},
	{"its label is taken off", false, `{"metadata": {"labels": {"distlock.dev/gated": null}}}`, "metadata.labels[distlock.dev/gated]: " + immutableMessage},
	{"its label is changed", false, `{"metadata": {"labels": {"distlock.dev/gated": "false"}}}`, "metadata.labels[distlock.dev/gated]: " + immutableMessage},
	{"its label is taken off through its status", true, `{"metadata": {"labels": {"distlock.dev/gated": null}}}`, "metadata.labels[distlock.dev/gated]: " + immutableMessage},
	{"annotation and label are removed together", false, `{"metadata": {"annotations": {"distlock.dev/lock": null}, "labels": {"distlock.dev/gated": null}}}`, "metadata.annotations[distlock.dev/lock], metadata.labels[distlock.dev/gated]: " + immutableMessage},
	{"replacements are to overlap", false, `{"spec": {"podReplacementPolicy": "TerminatingOrFailed"}}`, replacement},
	{"the policy for replacements is taken out", false, `{"spec": {"podReplacementPolicy": null}}`, replacement},
	{"it is given to Kueue", false, `{"metadata": {"labels": {"kueue.x-k8s.io/queue-name": "q"}}}`, "metadata.labels: a Job with distlock.dev/lock cannot be handed to Kueue"},
	{"it is given to a JobSet", false, `{"metadata": {"labels": {"jobset.sigs.k8s.io/jobset-name": "s"}}}`, "metadata.labels: a Job with distlock.dev/lock cannot be handed to Kueue or a JobSet"},

	{"another label is added", false, `{"metadata": {"labels": {"team": "a"}}}`, ""},
	{"another annotation is added", false, `{"metadata": {"annotations": {"example.com/lock": "a"}}}`, ""},
	{"another annotation is added through its status", true, `{"metadata": {"annotations": {"example.com/lock": "a"}}}`, ""},
	{"its parallelism is changed", false, `{"spec": {"parallelism": 2}}`, ""},
	{"its deadline is changed", false, `{"spec": {"activeDeadlineSeconds": 60}}`, ""},
	{"a finalizer is added", false, `{"metadata": {"finalizers": ["example.com/hold"]}}`, ""},
	{"its counts are changed", true, `{"status": {"failed": 1}}`, ""},
}

// A waiting Job cannot be resumed, and its request cannot be changed.
func TestGuardJobs_Waiting(t *testing.T) {
	job := waitingJob(t, newNamespace(t))
	for _, c := range guarded {
		c.try(t, author, job)
	}
	for _, c := range []change{
		{"it is started", false, `{"spec": {"suspend": false}}`, suspendIsManaged},
		{"it is started by taking suspend out", false, `{"spec": {"suspend": null}}`, suspendIsManaged},
		{"its lock is removed and it is resumed together", false, `{"metadata": {"annotations": {"distlock.dev/lock": null}}, "spec": {"suspend": false}}`, "metadata.annotations[distlock.dev/lock]: " + immutableMessage},
		{"it is called finished and its lock taken off in one write", true, `{"metadata": {"annotations": {"distlock.dev/lock": null}}, "status": {"conditions": [{"type": "Complete", "status": "True"}, {"type": "SuccessCriteriaMet", "status": "True"}], "startTime": "2026-01-01T00:00:00Z", "completionTime": "2026-01-01T00:00:00Z", "active": 0, "ready": 0}}`, "metadata.annotations[distlock.dev/lock]: " + immutableMessage},
		{"its pods are given a token", false, `{"spec": {"template": {"metadata": {"annotations": {"distlock.dev/fencing-token": "7"}}}}}`, "spec.template.metadata.annotations[distlock.dev/fencing-token]: " + immutableMessage},
		{"its pods are given another lock", false, `{"spec": {"template": {"metadata": {"annotations": {"distlock.dev/lock": "other"}}}}}`, "spec.template.metadata.annotations[distlock.dev/lock]: " + immutableMessage},
		{"its pods' label is taken off", false, `{"spec": {"template": {"metadata": {"labels": {"distlock.dev/gated": null}}}}}`, "spec.template.metadata.labels[distlock.dev/gated]: " + immutableMessage},
		{"its pods' annotations are taken off", false, `{"spec": {"template": {"metadata": {"annotations": null}}}}`, "spec.template.metadata.annotations[distlock.dev/lock]: " + immutableMessage},
		{"its pods' old controller-uid is taken off", false, `{"spec": {"template": {"metadata": {"labels": {"controller-uid": null}}}}}`, "spec.template.metadata.labels[controller-uid]"},
		{"its pods' old controller-uid is changed", false, `{"spec": {"template": {"metadata": {"labels": {"controller-uid": "x"}}}}}`, "spec.template.metadata.labels[controller-uid]"},

		{"its pods are put on certain nodes", false, `{"spec": {"template": {"spec": {"nodeSelector": {"disk": "fast"}}}}}`, ""},
		{"its pods get another label", false, `{"spec": {"template": {"metadata": {"labels": {"team": "a"}, "annotations": {"example.com/x": "y"}}}}}`, ""},

		// The API server rejects these changes without any policy.
		{"its pods' controller-uid is changed", false, `{"spec": {"template": {"metadata": {"labels": {"batch.kubernetes.io/controller-uid": "x"}}}}}`, "`selector` does not match template `labels`"},
		{"it gets a selector of its own", false, `{"spec": {"selector": {"matchLabels": {"app": "x"}}}}`, "field is immutable"},
		{"it gets another controller", false, `{"spec": {"managedBy": "example.com/other"}}`, "field is immutable"},
	} {
		c.try(t, author, job)
	}
	change{"it is started by system:masters", false, `{"spec": {"suspend": false}}`, suspendIsManaged}.try(t, admin, job)
}

// A running Job's request and token cannot be changed.
func TestGuardJobs_Running(t *testing.T) {
	job := runningJob(t, newNamespace(t))
	for _, c := range guarded {
		c.try(t, author, job)
	}
	for _, c := range []change{
		{"it is suspended", false, `{"spec": {"suspend": true}}`, suspendIsManaged},
		{"its pods are given another token", false, `{"spec": {"template": {"metadata": {"annotations": {"distlock.dev/fencing-token": "8"}}}}}`, "field is immutable"},
	} {
		c.try(t, author, job)
	}
}

// Each step is refused.
func TestGuardJobs_RejectsResumeInTwoSteps(t *testing.T) {
	job := waitingJob(t, newNamespace(t))
	for _, step := range []struct{ patch, want string }{
		{`{"metadata": {"annotations": {"distlock.dev/lock": null}}}`, immutableMessage},
		{`{"metadata": {"labels": {"distlock.dev/gated": null}}}`, immutableMessage},
		{`{"spec": {"suspend": false}}`, suspendIsManaged},
	} {
		expect(t, author.Patch(t.Context(), job.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(step.patch)), asKubectlPatch), step.want)
	}
	fixture.Must(t, author.Get(t.Context(), client.ObjectKeyFromObject(job), job))
	if missing := gateMissing(job); missing != nil {
		t.Errorf("lacks %v", missing)
	}
	if pods := podsOf(t, job); len(pods) != 0 {
		t.Errorf("%d pods", len(pods))
	}
}

// Only the controller can add a lock to an existing Job.
func TestGuardJobs_AnnotationOnlyAtCreation(t *testing.T) {
	job := newJob(newNamespace(t), spec(func(s *batchv1.JobSpec) { s.Suspend = ptr.To(true) }))
	fixture.Must(t, author.Create(t.Context(), job))
	for _, c := range []change{
		{"the annotation is added", false, `{"metadata": {"annotations": {"distlock.dev/lock": "nightly"}}}`, "metadata.annotations[distlock.dev/lock]: " + onlyAtCreation},
		{"the label is added", false, `{"metadata": {"labels": {"distlock.dev/gated": "true"}}}`, "metadata.labels[distlock.dev/gated]: " + onlyAtCreation},
		{"the label is added through its status", true, `{"metadata": {"labels": {"distlock.dev/gated": "true"}}}`, "metadata.labels[distlock.dev/gated]: "}, // by either of two policies
		{"a mode is added", false, `{"metadata": {"annotations": {"distlock.dev/mode": "Shared"}}}`, "metadata.annotations[distlock.dev/mode]: " + onlyAtCreation},
		{"the label is added to its pods", false, `{"spec": {"template": {"metadata": {"labels": {"distlock.dev/gated": "true"}}}}}`, "spec.template.metadata.labels[distlock.dev/gated]: " + onlyAtCreation},
		{"a token is added to its pods", false, `{"spec": {"template": {"metadata": {"annotations": {"distlock.dev/fencing-token": "7"}}}}}`, "spec.template.metadata.annotations[distlock.dev/fencing-token]: " + onlyAtCreation},
		{"it is started", false, `{"spec": {"suspend": false}}`, ""},
		{"its pods may overlap", false, `{"spec": {"podReplacementPolicy": "Failed"}}`, ""},
		{"it is given to Kueue", false, `{"metadata": {"labels": {"kueue.x-k8s.io/queue-name": "q"}}}`, ""},
	} {
		c.try(t, author, job)
	}
}

// The annotated Job predates the policies, and the controller adopts it.
func TestGuardJobs_BeforeAdoption(t *testing.T) {
	job := newJob(newNamespace(t), spec(func(s *batchv1.JobSpec) { s.Suspend = ptr.To(true) }))
	fixture.Must(t, author.Create(t.Context(), job))
	annotation := client.RawPatch(types.MergePatchType, []byte(`{"metadata": {"annotations": {"distlock.dev/lock": "nightly"}}}`))
	fixture.Must(t, author.Status().Patch(t.Context(), job, annotation)) // no policy sees this write
	for _, c := range []change{
		{"its lock is taken off", false, `{"metadata": {"annotations": {"distlock.dev/lock": null}}}`, immutableMessage},
		{"it is started", false, `{"spec": {"suspend": false}}`, suspendIsManaged},
		{"replacements are to overlap", false, `{"spec": {"podReplacementPolicy": "Failed"}}`, replacement},
		{"the label is added", false, `{"metadata": {"labels": {"distlock.dev/gated": "true"}}}`, "metadata.labels[distlock.dev/gated]: " + immutableMessage},
	} {
		c.try(t, author, job)
	}
	change{"the controller adds the label", false, `{"metadata": {"labels": {"distlock.dev/gated": "true"}}, "spec": {"podReplacementPolicy": "Failed"}}`, ""}.try(t, controller, job)
}

// The controller is exempt from the guards.
func TestGuardJobs_ControllerExempt(t *testing.T) {
	job := waitingJob(t, newNamespace(t))
	for _, c := range []change{
		{"start", false, `{"spec": {"suspend": false, "template": {"metadata": {"annotations": {"distlock.dev/fencing-token": "7"}}}}}`, ""},
		{"send to the end of the queue", false, `{"metadata": {"annotations": {"distlock.dev/queued-at": "2026-01-01T00:00:00.000000Z"}}}`, ""},
		{"restore", false, `{"metadata": {"labels": {"distlock.dev/gated": "true"}}, "spec": {"podReplacementPolicy": "Failed"}}`, ""},
	} {
		c.try(t, controller, job)
	}
	running := runningJob(t, job.Namespace)
	change{"suspend", false, `{"spec": {"suspend": true}, "metadata": {"annotations": {"distlock.dev/queued-at": "2026-01-01T00:00:00.000000Z"}}}`, ""}.try(t, controller, running)
}

// The controller can delete only Jobs that are skipped and have never run.
func TestGuardDeletes_OnlySkippedRuns(t *testing.T) {
	ns := newNamespace(t)
	skips := annotate("distlock.dev/if-held", "Skip")
	ordinary := newJob(ns)
	fixture.Must(t, author.Create(t.Context(), ordinary))
	for what, job := range map[string]*batchv1.Job{
		"an ordinary Job": ordinary, "one that waits": waitingJob(t, ns), "one that skips, and runs": runningJob(t, ns, skips),
	} {
		if err := controller.Delete(t.Context(), job, client.DryRunAll); err == nil || !strings.Contains(err.Error(), "DistLock deletes only") {
			t.Errorf("%s: %v", what, err)
		}
	}
	fixture.Must(t, controller.Delete(t.Context(), waitingJob(t, ns, skips)))
}

// The guard does not apply to a finished Job.
func TestGuardJobs_FinishedJobExempt(t *testing.T) {
	namespace := newNamespace(t)
	complete := finishedJob(t, namespace, batchv1.JobComplete, command("true"))
	failed := finishedJob(t, namespace, batchv1.JobFailed, command("false"), spec(func(s *batchv1.JobSpec) { s.BackoffLimit = ptr.To[int32](0) }))
	for how, job := range map[string]*batchv1.Job{"complete": complete, "failed": failed} {
		for _, c := range []change{
			{"its lock is taken off", false, `{"metadata": {"annotations": {"distlock.dev/lock": null}}}`, ""},
			{"its label is taken off", false, `{"metadata": {"labels": {"distlock.dev/gated": null}}}`, ""},
			{"its lock is taken off through its status", true, `{"metadata": {"annotations": {"distlock.dev/lock": null}}}`, ""},
			{"it is suspended", false, `{"spec": {"suspend": true}}`, ""},
			{"its replacements may overlap", false, `{"spec": {"podReplacementPolicy": "TerminatingOrFailed"}}`, ""},
		} {
			c.name = how + ": " + c.name
			c.try(t, author, job)
		}
	}
}

// A condition counts only if its status is True.
func TestGuardJobs_IgnoresFalseCompleteCondition(t *testing.T) {
	job := waitingJob(t, newNamespace(t))
	messages := `{"status": {"conditions": [{"type": "Complete", "status": "False"}, {"type": "Failed", "status": "Unknown"}]}}`
	fixture.Must(t, author.Status().Patch(t.Context(), job, client.RawPatch(types.MergePatchType, []byte(messages))))
	change{"it is started", false, `{"spec": {"suspend": false}}`, suspendIsManaged}.try(t, author, job)
}

// A finished Job is not guarded. Marking a waiting Job as complete is safe, because it is irreversible and the Job
// never starts.
func TestGuardJobs_ForgedCompletionNeverRuns(t *testing.T) {
	job := waitingJob(t, newNamespace(t))
	called := `{"status": {"conditions": [{"type": "Complete", "status": "True"}, {"type": "SuccessCriteriaMet", "status": "True"}], "startTime": "2026-01-01T00:00:00Z", "completionTime": "2026-01-01T00:00:00Z"}}`
	fixture.Must(t, author.Status().Patch(t.Context(), job, client.RawPatch(types.MergePatchType, []byte(called))))
	patchAs(t, author, job, `{"metadata": {"annotations": {"distlock.dev/lock": null}, "labels": {"distlock.dev/gated": null}}, "spec": {"suspend": false}}`)
	for _, back := range []string{
		`{"status": {"conditions": null, "startTime": null, "completionTime": null}}`,
		`{"status": {"conditions": [{"type": "Complete", "status": "False"}, {"type": "SuccessCriteriaMet", "status": "True"}], "completionTime": null}}`,
		`{"status": {"conditions": [{"type": "Failed", "status": "True"}], "completionTime": null}}`,
		`{"status": null}`,
	} {
		err := author.Status().Patch(t.Context(), job.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(back)))
		expect(t, err, "cannot disable the terminal Complete=True condition")
	}
	// The Job controller has run a later Job, so it has also observed this one.
	finishedJob(t, job.Namespace, batchv1.JobComplete, command("true"))
	if pods := podsOf(t, job); len(pods) != 0 {
		t.Errorf("%d pods", len(pods))
	}
}

func waitingJob(t *testing.T, namespace string, edits ...edit) *batchv1.Job {
	t.Helper()
	job := newJob(namespace, append(edits, locked)...)
	fixture.Must(t, author.Create(t.Context(), job))
	return job
}

// runningJob returns a Job with one pod, whose container runs until a test ends it.
func runningJob(t *testing.T, namespace string, edits ...edit) *batchv1.Job {
	t.Helper()
	job := waitingJob(t, namespace, edits...)
	resume(t, job)
	awaitJob(t, job, "has a pod", func() bool { return job.Status.Active == 1 })
	return job
}

// finishedJob returns a Job that has run a command and finished with the given condition.
func finishedJob(t *testing.T, namespace string, end batchv1.JobConditionType, edits ...edit) *batchv1.Job {
	t.Helper()
	job := waitingJob(t, namespace, edits...)
	resume(t, job)
	awaitJob(t, job, "is "+string(end), func() bool { return hasTrueCondition(job, end) })
	return job
}

// resume starts a Job as the controller does after a grant, here with the token 7.
func resume(t *testing.T, job *batchv1.Job) {
	t.Helper()
	patchAs(t, controller, job, `{"spec": {"suspend": false, "template": {"metadata": {"annotations": {"distlock.dev/fencing-token": "7"}}}}}`)
}

func awaitJob(t *testing.T, job *batchv1.Job, what string, is func() bool) {
	t.Helper()
	err := fixture.Retry(t.Context(), func(ctx context.Context) error {
		if err := admin.Get(ctx, client.ObjectKeyFromObject(job), job); err != nil {
			return err
		}
		if !is() {
			return fmt.Errorf("waiting for: the Job %s; its status is %+v", what, job.Status)
		}
		return nil
	})
	fixture.Must(t, err)
}

func podsOf(t *testing.T, job *batchv1.Job) []corev1.Pod {
	t.Helper()
	pods, err := listPods(t.Context(), job)
	fixture.Must(t, err)
	return pods
}

func listPods(ctx context.Context, job *batchv1.Job) ([]corev1.Pod, error) {
	var pods corev1.PodList
	err := admin.List(ctx, &pods, client.InNamespace(job.Namespace), client.MatchingLabels{batchv1.ControllerUidLabel: string(job.UID)})
	return pods.Items, err
}

func patchAs(t *testing.T, as client.Client, o client.Object, patch string) {
	t.Helper()
	fixture.Must(t, as.Patch(t.Context(), o, client.RawPatch(types.MergePatchType, []byte(patch))))
}
