package policy

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func supersede(group string) edit        { return annotate(v1alpha1.SupersedeAnnotation, group) }
func supersedeRunning(value string) edit { return annotate(v1alpha1.SupersedeRunningAnnotation, value) }

// Superseding a CronJob's runs requires the concurrency policy Allow.
func TestSupersede_RequiresConcurrencyPolicyAllow(t *testing.T) {
	cron := newCronJob(newNamespace(t), locked, supersede("deploy"))
	create := func(c client.Client) error { return c.Create(t.Context(), cron.DeepCopy()) }
	cron.Spec.ConcurrencyPolicy = batchv1.AllowConcurrent
	expectWarning(t, "", create)
	cron.Spec.ConcurrencyPolicy = batchv1.ForbidConcurrent
	expectWarning(t, "distlock.dev/supersede has no effect", create)
	cron.Spec.ConcurrencyPolicy = batchv1.ReplaceConcurrent
	expect(t, create(author), "use Allow with distlock.dev/supersede")
}

// A copied Job does not keep its sequence number.
func TestSupersede_CopiedJobLosesSequence(t *testing.T) {
	job := newJob("default", locked, supersede("deploy"), annotate(v1alpha1.SequenceAnnotation, "7"))
	fixture.Must(t, author.Create(t.Context(), job, client.DryRunAll))
	if n, kept := job.Annotations[v1alpha1.SequenceAnnotation]; kept {
		t.Errorf("the Job has the sequence number %s", n)
	}
}

// A Job's annotation on a LockClaim causes a warning.
func TestWarnWorkloads_JobAnnotationOnClaim(t *testing.T) {
	for key, want := range map[string]string{
		v1alpha1.SupersedeAnnotation: "has no effect on a LockClaim", v1alpha1.WaitTimeoutAnnotation: "kubectl explain lockclaim.spec", v1alpha1.RenewedAnnotation: "",
	} {
		claim := &v1alpha1.LockClaim{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "annotated", Annotations: map[string]string{key: "10m"}}, Spec: v1alpha1.LockClaimSpec{LockName: "ledger"},
		}
		expectWarning(t, want, func(c client.Client) error { return c.Create(t.Context(), claim, client.DryRunAll) })
	}
}
