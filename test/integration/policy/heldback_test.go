package policy

import (
	"fmt"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const lockOfHeldBackJob = "distlock.dev/lock: nightly"

// manifestCommands are the ways to create and update a Job from its manifest.
var manifestCommands = map[string][]string{
	"client-side": {"apply"},
	"server-side": {"apply", "--server-side"},
}

// expectHeldBack checks whether the applier's Job is held back. It must be suspended in either case, because it has no lock.
func (a applier) expectHeldBack(t *testing.T, want bool, after string) {
	t.Helper()
	job := a.job(t)
	if request.FromJob(job).HeldBack != want || !*job.Spec.Suspend {
		t.Errorf("after %s, the Job has suspend %t and the annotations %v", after, *job.Spec.Suspend, job.Annotations)
	}
}

// A manifest holds its Job back until it sets spec.suspend to false or removes the field. It cannot hold the Job back again.
func TestHeldBack_ByManifest(t *testing.T) {
	t.Parallel()
	for name, command := range manifestCommands {
		for _, field := range []string{"", "suspend: false,"} {
			a := newApplier(t, storedJob(lockOfHeldBackJob, "suspend: true,"))
			a.kubectl(t, command...)
			a.kubectl(t, command...)
			a.kubectl(t, "label", "team=books")
			a.expectHeldBack(t, true, name+": the same manifest")
			a.write(t, storedJob(lockOfHeldBackJob, field))
			a.kubectl(t, command...)
			a.expectHeldBack(t, false, name+": a manifest with "+field)
			a.write(t, storedJob(lockOfHeldBackJob, "suspend: true,"))
			a.kubectl(t, command...)
			a.expectHeldBack(t, false, name+": another suspension")
		}
	}
}

// kubectl patch resumes a Job that its manifest has held back, as it would without a lock.
func TestHeldBack_ResumedByPatch(t *testing.T) {
	t.Parallel()
	a := newApplier(t, storedJob(lockOfHeldBackJob, "suspend: true,"))
	a.kubectl(t, "create")
	a.kubectl(t, "patch", `--patch={"spec": {"suspend": false}}`)
	a.expectHeldBack(t, false, "a patch")
}

// No manifest ends a pause of the plugin, and a deliberate change is rejected with the command that does.
func TestHeldBack_ByPause(t *testing.T) {
	t.Parallel()
	pause := client.RawPatch(types.MergePatchType, []byte(`{"metadata": {"annotations": {"`+v1alpha1.RejectedAnnotation+`": "held back by alice: wrong input"}}}`))
	for name, command := range manifestCommands {
		for _, first := range []string{"", "suspend: true,"} {
			a := newApplier(t, storedJob(lockOfHeldBackJob, first))
			a.kubectl(t, command...)
			fixture.Must(t, author.Patch(t.Context(), a.job(t), pause, client.FieldOwner("kubectl-distlock")))
			for _, field := range []string{"suspend: true,", "suspend: false,", ""} {
				a.write(t, storedJob(lockOfHeldBackJob, field))
				a.kubectl(t, command...)
				a.expectHeldBack(t, true, name+": a manifest with "+field)
			}
			if said, _ := a.run(t.Context(), "patch", `--patch={"spec": {"suspend": false}}`); !strings.Contains(said, "kubectl distlock resume -n "+a.namespace+" job/again") {
				t.Errorf("%s: the patch got %q", name, said)
			}
			if said, err := a.run(t.Context(), "annotate", v1alpha1.RejectedAnnotation+"-"); err == nil {
				t.Errorf("%s: the mark was removed: %s", name, said)
			}
		}
	}
}

// A copy from just after a Job was resumed does not bring back the empty mark, which would requeue the Job.
func TestHeldBack_OutdatedCopyOfResumedJob(t *testing.T) {
	t.Parallel()
	a := newApplier(t, storedJob(lockOfHeldBackJob, ""))
	a.kubectl(t, "create")
	outdated := a.job(t)
	outdated.ResourceVersion = "" // the Job controller may still update its status
	outdated.Annotations[v1alpha1.RejectedAnnotation] = ""
	fixture.Must(t, author.Update(t.Context(), outdated))
	if job := a.job(t); request.FromJob(job).Rejoins {
		t.Errorf("the Job has the annotations %v", job.Annotations)
	}
}

// Suspending a waiting Job with kubectl patch gets a warning with the command that holds it back. Other patches get none.
func TestHeldBack_SuspensionOfWaitingJob(t *testing.T) {
	job := waitingJob(t, newNamespace(t))
	expectWarning(t, "kubectl distlock pause -n "+job.Namespace+" job/"+job.Name, kubectlPatch(t, job, `{"spec": {"suspend": true}}`))
	expectWarning(t, "", kubectlPatch(t, job, `{"metadata": {"labels": {"team": "books"}}}`))
	expectWarning(t, "", kubectlPatch(t, job, `{"metadata": {"finalizers": ["example.com/keep"]}}`))
	expectWarning(t, "", kubectlPatch(t, job, `{"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "ConfigMap", "name": "run", "uid": "1"}]}}`))
}

func kubectlPatch(t *testing.T, job *batchv1.Job, body string) func(client.Client) error {
	t.Helper()
	return func(c client.Client) error {
		return c.Patch(t.Context(), job.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(body)), client.FieldOwner("kubectl-patch"))
	}
}

// A resumed Job can be corrected and given a priority, until it is requeued. Only the controller sets the time of the
// resume, and a copy does not have it.
func TestHeldBack_ResumedJob(t *testing.T) {
	const at, later = "2026-01-01T00:00:00.000000Z", "2026-01-01T00:10:00.000000Z"
	annotation := func(key, value string) string {
		return fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}}`, key, value)
	}
	job := waitingJob(t, newNamespace(t))
	patchAs(t, controller, job, annotation(v1alpha1.QueuedAtAnnotation, at))
	patchAs(t, controller, job, annotation(v1alpha1.ResumedAtAnnotation, at))

	correction := kubectlPatch(t, job, annotation(v1alpha1.LockAnnotation, "corrected"))(author)
	if !apierrors.IsInvalid(correction) {
		t.Errorf("a forced apply would not replace the Job after %v", correction)
	}
	forged := annotation(v1alpha1.ResumedAtAnnotation, later)
	expect(t, kubectlPatch(t, job, forged)(author), "resumed-at]: cannot be changed")
	expect(t, admin.Status().Patch(t.Context(), job.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(forged))), "resumed-at]: cannot be changed")

	copied := exported(job.DeepCopy())
	fixture.Must(t, author.Create(t.Context(), copied, client.DryRunAll))
	if value, found := copied.Annotations[v1alpha1.ResumedAtAnnotation]; found {
		t.Errorf("the copy was resumed at %s", value)
	}

	prioritize := kubectlPatch(t, job, annotation(v1alpha1.AheadAnnotation, "10m"))
	expectWarning(t, "", prioritize)
	patchAs(t, controller, job, annotation(v1alpha1.QueuedAtAnnotation, later))
	expectWarning(t, "the change has no effect, because the Job was requeued", prioritize)
	patchAs(t, controller, job, annotation(v1alpha1.RejectedAnnotation, v1alpha1.HeldBackPrefix+"alice: wrong input"))
	expectWarning(t, "", prioritize)
}
