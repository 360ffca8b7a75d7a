package policy

import (
	"maps"
	"regexp"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// immutable matches the messages for which Flux's force deletes an object, whatever their status.
var immutable = regexp.MustCompile(`is\simmutable|immutable\sfield`)

// deletes reports whether a forced apply responds to an error by deleting the object.
func deletes(err error) bool {
	return err != nil && (apierrors.IsInvalid(err) || immutable.MatchString(err.Error()))
}

// recreating lists the rules after which a forced apply should delete the object and create it again.
var recreating = map[string]string{"distlock-check-request": "variables.corrections.size() == 0"}

// Each rule that rejects a request states its status, because the default, Invalid, makes a forced apply delete the object.
func TestPolicies_EachRuleChoosesItsStatus(t *testing.T) {
	all, err := policy.All(v1alpha1.ControllerNamespace)
	fixture.Must(t, err)
	for _, o := range all {
		p, validates := o.(*admissionregistrationv1.ValidatingAdmissionPolicy)
		if !validates || strings.HasPrefix(p.Name, "distlock-warn-") {
			continue
		}
		for i, rule := range p.Spec.Validations {
			want := metav1.StatusReasonForbidden
			if recreating[p.Name] == rule.Expression && i == len(p.Spec.Validations)-1 { // after every check for a mistake
				want = metav1.StatusReasonInvalid
			}
			if got := ptr.Deref(rule.Reason, ""); got != want && rule.Expression != "true" {
				t.Errorf("%s: the reason of %q is %q, want %s", p.Name, rule.Expression, got, want)
			}
			if immutable.MatchString(rule.Message + rule.MessageExpression) {
				t.Errorf("%s: Flux deletes an object for the message of %q", p.Name, rule.Expression)
			}
		}
	}
}

// No mistake in a CronJob's request deletes the CronJob. That includes one for which an expression fails, which is Invalid.
func TestForce_MistakeKeepsCronJob(t *testing.T) {
	cron := newCronJob(newNamespace(t), locked)
	fixture.Must(t, author.Create(t.Context(), cron))
	for _, r := range requests {
		next := cron.DeepCopy()
		next.ResourceVersion, next.Spec.JobTemplate = "", newTemplate(r.edits...)
		if err := author.Update(t.Context(), next, client.DryRunAll); deletes(err) || (err == nil) != (r.want == "") {
			t.Errorf("%s: %v", r.name, err)
		}
	}
}

// A changed request recreates a Job only if it is valid and the Job has not started.
func TestForce_RecreatesOnlyCorrectedWaitingJob(t *testing.T) {
	ns := newNamespace(t)
	waiting, running := waitingJob(t, ns), runningJob(t, ns)
	patchAs(t, controller, waiting, `{"metadata": {"annotations": {"distlock.dev/sequence": "3"}}}`)
	for _, r := range requests {
		written := newTemplate(r.edits...)
		onlyAnnotations := maps.Equal(written.Labels, newTemplate().Labels) && written.Spec.String() == ptr.To(newTemplate().Spec).String()
		if !onlyAnnotations {
			continue
		}
		for job, recreates := range map[*batchv1.Job]bool{waiting: r.want == "", running: false} {
			next := job.DeepCopy()
			next.ResourceVersion, next.Annotations = "", maps.Clone(written.Annotations)
			err := author.Update(t.Context(), next, client.DryRunAll)
			if err != nil && deletes(err) != recreates {
				t.Errorf("%s, suspended %v: %v", r.name, *job.Spec.Suspend, err)
			}
		}
	}
}

// A forced apply stores the corrected request of a waiting Job, wherever that is, and keeps the Job after a mistake.
func TestForce_KubectlApply(t *testing.T) {
	t.Parallel()
	for place, manifest := range map[string]string{
		"the Job":  `metadata: {name: again, annotations: {distlock.dev/lock: LOCK}}, spec: {template: {`,
		"its pods": `metadata: {name: again}, spec: {template: {metadata: {annotations: {distlock.dev/lock: LOCK}},`,
	} {
		a := newApplier(t, "")
		apply := func(lock string) (*batchv1.Job, error) {
			a.write(t, "---\n{apiVersion: batch/v1, kind: Job, "+strings.Replace(manifest, "LOCK", lock, 1)+
				" spec: {restartPolicy: Never, containers: [{name: main, image: example.com/main}]}}}}")
			_, err := a.run(t.Context(), "apply", "--force")
			return a.job(t), err
		}
		first, err := apply("nihgtly")
		fixture.Must(t, err)
		if job, err := apply("Nightly"); err == nil || job.UID != first.UID {
			t.Errorf("a mistake on %s replaced the Job, or was accepted: %v", place, err)
		}
		if job, err := apply("nightly"); err != nil || job.UID == first.UID || gateMissing(job) != nil {
			t.Errorf("after a correction on %s, the Job has %v: %v", place, job.Annotations, err)
		}
	}
}

// podRequest returns the manifest of a Job whose pod template requests a lock, followed by options.
func podRequest(options string) string {
	return "---\n{apiVersion: batch/v1, kind: Job, metadata: {name: again}, spec: {template: {metadata: {annotations: {distlock.dev/lock: " + options +
		"}}, spec: {restartPolicy: Never, containers: [{name: main, image: example.com/main, command: [sleep, '1000']}]}}}}"
}

// The API server rejects a changed pod template as Invalid before any policy sees it, but a changed request there must
// not delete a running Job.
func TestForce_PodAnnotationsKeepRunningJob(t *testing.T) {
	t.Parallel()
	a := newApplier(t, podRequest("nightly, distlock.dev/mode: Shared"))
	a.kubectl(t, "apply")
	job := a.job(t)
	resume(t, job)
	awaitJob(t, job, "has a pod", func() bool { return job.Status.Active == 1 })
	for options, want := range map[string]string{
		"nightly, distlock.dev/mode: shared": "",
		"Nightly, distlock.dev/mode: Shared": "[distlock.dev/lock]: " + immutableMessage,
		"nightly, distlock.dev/mode: Shard":  "[distlock.dev/mode]: " + immutableMessage,
		"nightly, distlock.dev/mod: Shared":  "[distlock.dev/mod]: " + immutableMessage,
	} {
		a.write(t, podRequest(options))
		for _, way := range [][]string{{"apply"}, {"apply", "--server-side", "--force-conflicts"}} {
			said, err := a.run(t.Context(), append(way, "--dry-run=server")...)
			rejected := strings.Contains(said, "(Forbidden)") && strings.Contains(said, want)
			if want == "" && err != nil || want != "" && !rejected {
				t.Errorf("%s, %v: kubectl printed %.300q", options, way, said)
			}
		}
	}
	a.write(t, podRequest("Nightly"))
	if _, err := a.run(t.Context(), "apply", "--force"); err == nil || a.job(t).UID != job.UID {
		t.Errorf("a forced apply replaced the Job, or was accepted: %v", err)
	}
}

// Removing an option from the pod template corrects the request too. Otherwise, the Job would still share its lock.
func TestForce_OptionRemovedFromPodAnnotations(t *testing.T) {
	t.Parallel()
	a := newApplier(t, podRequest("nightly, distlock.dev/mode: Shared"))
	a.kubectl(t, "apply")
	a.write(t, podRequest("nightly"))
	a.kubectl(t, "apply", "--force")
	if mode := a.job(t).Annotations[v1alpha1.ModeAnnotation]; mode != "" {
		t.Errorf("the Job still requests the mode %s", mode)
	}
}

// An option in the pod template that contradicts the Job's own is a mistake, because the Job could not be created again.
func TestForce_ContradictionKeepsWaitingJob(t *testing.T) {
	job := newJob(newNamespace(t), lockedPods, annotate(v1alpha1.ModeAnnotation, "Shared"))
	fixture.Must(t, author.Create(t.Context(), job))
	job.ResourceVersion = ""
	job.Spec.Template.Annotations[v1alpha1.ModeAnnotation] = "Exclusive"
	if err := author.Update(t.Context(), job); !apierrors.IsForbidden(err) {
		t.Errorf("the update returned %v", err)
	}
}
