package policy

// Some mistakes are rejected only in a new object. These tests store objects that have them, as an earlier version did.

import (
	"fmt"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// withoutChecks runs store while the gate works, but nothing rejects a mistake. Don't use it in a parallel test.
func withoutChecks(t *testing.T, store func()) {
	t.Helper()
	setAction := func(action admissionregistrationv1.ValidationAction) {
		for _, name := range []string{"request", "gated", "cronjobs", "pods", "spelling"} {
			binding := &admissionregistrationv1.ValidatingAdmissionPolicyBinding{ObjectMeta: metav1.ObjectMeta{Name: "distlock-check-" + name}}
			patchAs(t, admin, binding, fmt.Sprintf(`{"spec": {"validationActions": [%q]}}`, action))
		}
		fixture.Must(t, controlPlane.AwaitPolicies(t.Context()))
	}
	defer setAction(admissionregistrationv1.Deny)
	setAction(admissionregistrationv1.Audit)
	store()
}

const storedPodSpec = `spec: {restartPolicy: Never, schedulerName: none, containers: [{name: main, image: example.com/main}]}`

func storedJob(annotations, fields string) string {
	return "---\n{apiVersion: batch/v1, kind: Job, metadata: {name: again, annotations: {" + annotations + "}}, spec: {" + fields + " template: {" + storedPodSpec + "}}}"
}

func storedCronJob(own, jobs, fields string) string {
	return "---\n{apiVersion: batch/v1, kind: CronJob, metadata: {name: again, annotations: {" + own + `}}, spec: {schedule: "0 0 1 1 *",` +
		" jobTemplate: {metadata: {annotations: {" + jobs + "}}, spec: {" + fields + " template: {" + storedPodSpec + "}}}}}"
}

// A stored object with a mistake can be reapplied, edited, suspended and deleted, and a CronJob's runs are admitted.
func TestStored_MistakeIsKept(t *testing.T) {
	const (
		lock     = "distlock.dev/lock: nightly"
		typo     = "distlock.io/lock: nightly"
		onceTrue = lock + `, distlock.dev/once: "true"`
	)
	cases := []struct{ name, manifest, rejection string }{
		{name: "misspelled Job", manifest: storedJob(typo, ""), rejection: "is misspelled"},
		{name: "misspelled CronJob", manifest: storedCronJob(typo, "", ""), rejection: "is misspelled"},
		{name: "misspelled jobTemplate", manifest: storedCronJob("", typo, ""), rejection: "is misspelled"},
		{name: "Boolean in a Job", manifest: storedJob(onceTrue, ""), rejection: "is not a switch"},
		{name: "Boolean in a CronJob", manifest: storedCronJob(onceTrue, "", ""), rejection: "is not a switch"},
		{name: "Boolean in a jobTemplate", manifest: storedCronJob("", onceTrue, ""), rejection: "is not a switch"},
		{name: "second lock in a jobTemplate", manifest: storedCronJob(lock, "distlock.dev/lock: disk", ""), rejection: "is missing from metadata.annotations"},
		{name: "plain pod", manifest: "---\n{apiVersion: v1, kind: Pod, metadata: {name: again, annotations: {" + lock + "}}, " + storedPodSpec + "}", rejection: plainPod},
	}
	appliers := make([]applier, len(cases))
	withoutChecks(t, func() {
		for i, c := range cases {
			appliers[i] = newApplier(t, c.manifest)
			awaitServiceAccount(t, appliers[i].namespace)
			appliers[i].kubectl(t, "apply")
		}
	})
	for i, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a := appliers[i]
			uid := a.kubectl(t, "get", "-o=jsonpath={.metadata.uid}")
			a.write(t, strings.Replace(c.manifest, "name: again,", "name: again, labels: {team: books},", 1))
			a.kubectl(t, "apply", "--force")
			a.kubectl(t, "apply", "--server-side", "--force-conflicts")
			if now := a.kubectl(t, "get", "-o=jsonpath={.metadata.uid}"); now != uid {
				t.Errorf("the UID changed from %s to %s", uid, now)
			}
			if !strings.Contains(c.manifest, "kind: Pod") {
				a.kubectl(t, "patch", `--patch={"spec": {"suspend": true}}`)
			}
			if strings.Contains(c.manifest, "kind: CronJob") {
				expectRunsAdmitted(t, a.namespace)
			}
			a.kubectl(t, "delete", "--cascade=foreground")
			if said, err := a.run(t.Context(), "apply"); err == nil || !strings.Contains(said, c.rejection) {
				t.Errorf("the new object got %q, want a rejection with %q", said, c.rejection)
			}
		})
	}
}

func awaitServiceAccount(t *testing.T, namespace string) {
	t.Helper()
	fixture.Until(t, "the namespace has its service account", func() bool {
		return admin.Get(t.Context(), client.ObjectKey{Namespace: namespace, Name: "default"}, &corev1.ServiceAccount{}) == nil
	})
}

// expectRunsAdmitted checks that a scheduled and a manual run of the CronJob "again" can be created.
func expectRunsAdmitted(t *testing.T, namespace string) {
	t.Helper()
	cron := &batchv1.CronJob{}
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKey{Namespace: namespace, Name: "again"}, cron))
	run := &batchv1.Job{ObjectMeta: cron.Spec.JobTemplate.ObjectMeta, Spec: cron.Spec.JobTemplate.Spec}
	run.Namespace = namespace
	run.Name = "scheduled"
	run.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	metav1.SetMetaDataAnnotation(&run.ObjectMeta, batchv1.CronJobScheduledTimestampAnnotation, "2026-01-01T00:00:00Z")
	expect(t, author.Create(t.Context(), run, client.DryRunAll), "")
	_, err := controlPlane.Kubectl(t.Context(), "create", "job", "manual", "--from=cronjob/again", "--dry-run=server", "--namespace", namespace)
	expect(t, err, "")
}
