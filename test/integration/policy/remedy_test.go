package policy

import (
	"fmt"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A warning about a new Job says that the correction needs another Job.
func TestWarnWorkloads_JobMustBeRecreated(t *testing.T) {
	const advice = "A Job has to be recreated for that."
	failOnSIGKILL := batchv1.PodFailurePolicyRule{Action: "FailJob", OnExitCodes: &batchv1.PodFailurePolicyOnExitCodesRequirement{Operator: "In", Values: []int32{137}}}
	expectWarningOnCreate(t, advice,
		newJob("default", annotate("distlock.io", "nightly")),
		newJob("default", locked, annotatePods(v1alpha1.LockAnnotation, "other")),
		newJob("default", locked, annotate(v1alpha1.OnceAnnotation, "schema-42"), spec(func(s *batchv1.JobSpec) { s.Parallelism = new(int32(2)) })),
		newJob("default", locked, spec(func(s *batchv1.JobSpec) {
			s.PodFailurePolicy = &batchv1.PodFailurePolicy{Rules: []batchv1.PodFailurePolicyRule{failOnSIGKILL}}
		})))
}

// sabotagedCronJob returns the manifest of a CronJob with a lock, which the test webhook changes as how says.
func sabotagedCronJob(how string) string {
	return fmt.Sprintf(`{apiVersion: batch/v1, kind: CronJob, metadata: {name: report, labels: {%s: %s}}, spec: {
  schedule: "0 0 1 1 *", jobTemplate: {metadata: {annotations: {distlock.dev/lock: nightly}}, spec: {template: {spec: {
    restartPolicy: Never, containers: [{name: main, image: example.com/main}]}}}}}}`, sabotageLabel, how)
}

// A CronJob that was stored without the gate's copy gets it when it is applied again.
func TestRemedy_CronJobWithoutCopy(t *testing.T) {
	startWebhook(t)
	a := newApplier(t, "---\n"+sabotagedCronJob("ungates"))
	if said := a.kubectl(t, "apply"); !strings.Contains(said, "apply again with --server-side") {
		t.Fatalf("kubectl printed %q", said)
	}
	a.kubectl(t, "apply") // sends no request, because the manifest is unchanged
	cron := &batchv1.CronJob{}
	key := client.ObjectKey{Namespace: a.namespace, Name: "report"}
	fixture.Must(t, admin.Get(t.Context(), key, cron))
	if gateMissing(trigger(t, cron)) == nil {
		t.Fatal("a triggered run is gated before the advice is followed")
	}
	a.kubectl(t, "apply", "--server-side")
	fixture.Must(t, admin.Get(t.Context(), key, cron))
	if missing := gateMissing(trigger(t, cron)); missing != nil {
		t.Errorf("a triggered run lacks %v", missing)
	}
}

// A webhook that is newer than a CronJob blocks the controller's updates, until its change is stored in another's name.
func TestRemedy_CronJobChangedByWebhook(t *testing.T) {
	const advice = "apply the CronJob again with --server-side"
	a := newApplier(t, "---\n"+sabotagedCronJob("labels-pods"))
	a.kubectl(t, "apply")
	startWebhook(t, admissionregistrationv1.Update)
	update := func() error {
		cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: a.namespace, Name: "report"}}
		return controller.Patch(t.Context(), cron, client.RawPatch(types.MergePatchType, []byte(`{}`)))
	}
	expect(t, update(), advice)
	a.kubectl(t, "apply", "--server-side")
	expect(t, update(), "")
}

// The command in the warning returns only when the work is recorded, even for a claim that was revoked before.
func TestRemedy_WaitForRecord(t *testing.T) {
	const command = "wait --for=jsonpath='{.status.conditions[0].reason}'=Lost lockclaim/NAME"
	ns := newNamespace(t)
	c, err := client.NewWithWatch(adminConfig, client.Options{Scheme: admin.Scheme()})
	fixture.Must(t, err)
	w := fixture.In(t, c, ns)
	w.CreateLock("db", fixture.Spec(v1alpha1.DistLockSpec{Remember: 1}))
	claim := w.CreateClaim("migration", "db", func(c *v1alpha1.LockClaim) { c.Spec.Once = "schema-42" })
	t.Run("revoke", func(t *testing.T) {
		startController(t, ns)
		w := fixture.In(t, c, ns)
		w.AwaitClaim(claim.Name, v1alpha1.ReasonGranted)
		revoke := fmt.Appendf(nil, `[{"op": "add", "path": "/status/holders/0/revokeTime", "value": %q}]`, metav1.NowMicro().UTC().Format(metav1.RFC3339Micro))
		fixture.Must(t, admin.Status().Patch(t.Context(), newLock(ns, "db"), client.RawPatch(types.JSONPatchType, revoke)))
		w.AwaitClaim(claim.Name, v1alpha1.ReasonRevoked)
	})
	patchAs(t, admin, claim, `{"metadata": {"annotations": {"distlock.dev/done": "true"}}}`)
	remove := func(c client.Client) error { return c.Delete(t.Context(), claim.DeepCopy()) }
	expectWarning(t, "kubectl "+command, remove)

	args := strings.Fields(strings.NewReplacer("'", "", "NAME", claim.Name).Replace(command))
	_, err = controlPlane.Kubectl(t.Context(), append(args, "-n", ns, "--timeout=0")...)
	expect(t, err, "condition not met")
	startController(t, ns)
	_, err = controlPlane.Kubectl(t.Context(), append(args, "-n", ns, "--timeout=2m")...)
	fixture.Must(t, err)
	db := newLock(ns, "db")
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(db), db))
	if len(db.Status.Done) != 1 {
		t.Errorf("the records are %q", db.Status.Done)
	}
	expectWarning(t, "", remove)
}
