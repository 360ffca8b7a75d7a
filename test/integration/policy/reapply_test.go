package policy

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// There are three manifests: one without DistLock's fields, one with all that a user may set, and one with the empty
// fields that templates produce.
const (
	plainFile = `---
{apiVersion: batch/v1, kind: Job, metadata: {name: again, annotations: {distlock.dev/lock: nightly}}, spec: {template: {
  spec: {restartPolicy: Never, containers: [{name: main, image: example.com/main%s}]}}}}`
	fullFile = `---
{apiVersion: batch/v1, kind: Job, metadata: {name: again, annotations: {distlock.dev/lock: nightly}}, spec: {suspend: false,
  podReplacementPolicy: TerminatingOrFailed, template: {spec: {restartPolicy: Never, containers: [{name: main, image: example.com/main%s}]}}}}`
	emptyFile = `---
{apiVersion: batch/v1, kind: Job, metadata: {name: again, labels: , annotations: {distlock.dev/lock: nightly}}, spec: {template: {
  metadata: {annotations: }, spec: {restartPolicy: Never, initContainers: [{name: init, image: example.com/init, command: ["true"]}],
  containers: [{name: main, image: example.com/main%s}]}}}}`
)

// applyMethods lists the ways to apply a file. Helm and Argo CD use the first, and Flux the last.
var applyMethods = [][]string{
	{"apply"},
	{"apply", "--server-side"},
	{"apply", "--server-side", "--field-manager=other"},
	{"apply", "--server-side", "--field-manager=kustomize-controller", "--force-conflicts"},
}

// A Job's manifest can be reapplied with every method and in every phase.
func TestReapply_EveryMethodAndPhase_Slow(t *testing.T) {
	t.Parallel()
	for name, file := range map[string]string{"plain": plainFile, "with both fields": fullFile, "with empty fields": emptyFile} {
		for _, first := range applyMethods[:2] {
			t.Run(name+" created by "+strings.Join(first, " "), func(t *testing.T) {
				t.Parallel()
				a := newApplier(t, fmt.Sprintf(file, ""))
				a.kubectl(t, first...)
				job := a.job(t)
				awaitJob(t, job, "waits", func() bool { return hasTrueCondition(job, batchv1.JobSuspended) })
				a.expectIdempotentApply(t, "waits", true)
				resume(t, job)
				awaitJob(t, job, "has a pod that is ready", func() bool { return ptr.Deref(job.Status.Ready, 0) == 1 })
				a.expectIdempotentApply(t, "runs", false)
				patchAs(t, controller, job, `{"spec": {"suspend": true}, "metadata": {"annotations": {"distlock.dev/queued-at": "2026-01-01T00:00:00.000000Z"}}}`)
				awaitJob(t, job, "is suspended, without a pod", func() bool {
					return hasTrueCondition(job, batchv1.JobSuspended) && ptr.Deref(job.Status.Ready, 0)+ptr.Deref(job.Status.Terminating, 0) == 0
				})
				a.expectIdempotentApply(t, "was revoked", true)
			})
		}
	}
}

// The manifest of a finished Job can be reapplied.
func TestReapply_FinishedJob(t *testing.T) {
	t.Parallel()
	for name, file := range map[string]string{"plain": plainFile, "with both fields": fullFile} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newApplier(t, fmt.Sprintf(file, `, command: ["true"]`))
			a.kubectl(t, "apply")
			job := a.job(t)
			resume(t, job)
			awaitJob(t, job, "is complete", func() bool { return hasTrueCondition(job, batchv1.JobComplete) })
			a.expectIdempotentApply(t, "has ended", false)
		})
	}
}

// Reapplying the manifest of a Helm hook keeps its default timeout.
func TestReapply_HelmHook(t *testing.T) {
	t.Parallel()
	a := newApplier(t, strings.Replace(fmt.Sprintf(plainFile, ""), "distlock.dev/lock:", "helm.sh/hook: pre-upgrade, distlock.dev/lock:", 1))
	a.kubectl(t, "apply", "--field-manager=helm")
	job := a.job(t)
	awaitJob(t, job, "is suspended", func() bool { return hasTrueCondition(job, batchv1.JobSuspended) })
	a.expectIdempotentApply(t, "is a hook", true)
	if job := a.job(t); !request.HasHelmHookTimeout(job) {
		t.Errorf("the hook has no default timeout: %v", job.Annotations)
	}
}

// applier applies a file with kubectl.
type applier struct {
	namespace, file, binary string
}

func newApplier(t *testing.T, manifest string) applier {
	t.Helper()
	dir, err := assets.Find(t.Context())
	fixture.Must(t, err)
	a := applier{namespace: newNamespace(t), file: filepath.Join(t.TempDir(), "job.yaml"), binary: filepath.Join(dir, "kubectl")}
	a.write(t, manifest)
	return a
}

func (a applier) write(t *testing.T, manifest string) {
	t.Helper()
	fixture.Must(t, os.WriteFile(a.file, []byte(manifest), 0o600))
}

func (a applier) run(ctx context.Context, args ...string) (string, error) {
	args = append(args, "-f", a.file, "-n", a.namespace, "--kubeconfig", controlPlane.Kubeconfig())
	out, err := exec.CommandContext(ctx, a.binary, args...).CombinedOutput()
	return string(out), err
}

func (a applier) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := a.run(t.Context(), args...)
	if err != nil {
		t.Errorf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func (a applier) job(t *testing.T) *batchv1.Job {
	t.Helper()
	job := &batchv1.Job{}
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKey{Namespace: a.namespace, Name: "again"}, job))
	return job
}

// expectIdempotentApply applies the file twice in every way, and checks that nothing changes. The Job controller must be idle, or
// kubectl diff would show its writes.
func (a applier) expectIdempotentApply(t *testing.T, phase string, suspended bool) {
	t.Helper()
	before := a.job(t)
	for _, way := range append(applyMethods, applyMethods...) {
		a.kubectl(t, way...)
		now := a.job(t)
		if now.Generation != before.Generation || ptr.Deref(now.Spec.Suspend, false) != suspended || *now.Spec.PodReplacementPolicy != batchv1.Failed {
			t.Errorf("a Job that %s is changed by %v: suspend %v, %s", phase, way, *now.Spec.Suspend, *now.Spec.PodReplacementPolicy)
		}
	}
	for _, way := range [][]string{{"diff"}, {"diff", "--server-side"}} {
		if out := a.kubectl(t, way...); out != "" {
			t.Errorf("a Job that %s differs from its file by %v:\n%s", phase, way, out)
		}
	}
}

// A client without a field manager.
func TestWarnJobs_ResumeAttempt(t *testing.T) {
	messages := &warnings{}
	author, err := clientWith(rest.ImpersonationConfig{UserName: authorUser}, messages)
	fixture.Must(t, err)
	job := waitingJob(t, newNamespace(t))
	start := client.RawPatch(types.MergePatchType, []byte(`{"spec": {"suspend": false}}`))
	fixture.Must(t, author.Patch(t.Context(), job, start))
	if !*job.Spec.Suspend || !strings.Contains(strings.Join(messages.all(), ""), "is waiting for DistLock nightly") {
		t.Errorf("suspend is %v, with warnings %q", *job.Spec.Suspend, messages.all())
	}
	fixture.Must(t, retry.RetryOnConflict(retry.DefaultBackoff, func() error { // the Job controller writes, too
		if err := admin.Get(t.Context(), client.ObjectKeyFromObject(job), job); err != nil {
			return err
		}
		job.Spec.Suspend = ptr.To(false)
		return author.Update(t.Context(), job)
	}))
	if !*job.Spec.Suspend {
		t.Error("an update has started it")
	}
	if err := author.Patch(t.Context(), job, start, asKubectlPatch); err == nil {
		t.Error("resumed manually")
	} else {
		expect(t, err, suspendIsManaged)
	}
}

// No field manager is recorded as the owner of DistLock's fields.
func TestReapply_NoFieldManagerOwnsGateFields(t *testing.T) {
	job := runningJob(t, newNamespace(t))
	for _, m := range job.ManagedFields {
		for _, field := range []string{"f:suspend", "f:podReplacementPolicy"} {
			if m.FieldsV1 != nil && strings.Contains(m.FieldsV1.String(), field) {
				t.Errorf("%s owns %s", m.Manager, field)
			}
		}
	}
}
