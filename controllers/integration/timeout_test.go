package integration_test

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func withRequest(annotation, value string) func(*batchv1.Job) {
	return func(j *batchv1.Job) { j.Annotations[annotation] = value }
}

// untilFailed waits until a Job has failed, and checks that it never gets a pod.
func untilFailed(t *testing.T, j *batchv1.Job, reason, says string) {
	t.Helper()
	var failed batchv1.JobCondition
	untilJob(t, j.Namespace, j.Name, "failed", func(j *batchv1.Job) bool {
		for _, c := range j.Status.Conditions {
			if c.Type == batchv1.JobFailed && c.Status == corev1.ConditionTrue {
				failed = c
				return true
			}
		}
		return false
	})
	if failed.Reason != reason || !strings.Contains(failed.Message, says) {
		t.Errorf("%s failed as %s: %s; want %s: …%s…", j.Name, failed.Reason, failed.Message, reason, says)
	}
	if pods := podsOf(t, j); len(pods) > 0 {
		t.Errorf("%s has the pod %s", j.Name, pods[0].Name)
	}
}

// A Job waits no longer than its timeout.
func TestTimeout_Job(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "ledger")
	holder := jobOn(t, ns, "holder", "ledger")
	pod := podOf(t, holder)
	late := jobOn(t, ns, "late", "ledger", withRequest(v1alpha1.WaitTimeoutAnnotation, "2s"))
	patient := jobOn(t, ns, "patient", "ledger", withRequest(v1alpha1.WaitTimeoutAnnotation, "1h"))
	lost := jobOn(t, ns, "lost", "missing", withRequest(v1alpha1.WaitTimeoutAnnotation, "2s"))
	untilFailed(t, late, "WaitTimeout", "waited 2s for DistLock ledger: held by Job/holder with")
	untilFailed(t, lost, "WaitTimeout", "waited 2s for DistLock missing: it does not exist")
	setPhase(t, pod, corev1.PodSucceeded)
	untilLock(t, ns, "ledger", "held by the one that still waits", heldBy(patient))
	setPhase(t, podOf(t, patient), corev1.PodSucceeded)
	untilFree(t, ns, "ledger")
}

// The timeout also applies to a Job whose request can never be granted.
func TestTimeout_UnsatisfiableRequest(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "ledger")
	job := jobOn(t, ns, "asks", "ledger", withRequest(v1alpha1.OnceAnnotation, "schema-42"), withRequest(v1alpha1.WaitTimeoutAnnotation, "2s")) // the lock has no spec.remember
	untilFailed(t, job, "WaitTimeout", "no spec.remember")
}

// A try-lock Job fails if the lock is held.
func TestTryLock_JobFails(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	early := jobOn(t, ns, "early", "ledger", withRequest(v1alpha1.IfHeldAnnotation, "Skip")) // the lock doesn't exist yet
	fixture.AwaitEvent(t, admin, ns, "", "Waiting for DistLock ledger: it does not exist")
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	pod := podOf(t, early)
	late := jobOn(t, ns, "late", "ledger", withRequest(v1alpha1.IfHeldAnnotation, "Skip"))
	untilFailed(t, late, "LockHeld", "skipped instead of waiting for DistLock ledger: held by Job/early with")
	setPhase(t, pod, corev1.PodSucceeded)
	untilFree(t, ns, "ledger")
	setPhase(t, podOf(t, jobOn(t, ns, "later", "ledger", withRequest(v1alpha1.IfHeldAnnotation, "Skip"))), corev1.PodSucceeded)
	untilFree(t, ns, "ledger")
}

// A claim waits no longer than its timeout.
func TestTimeout_Claim(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "ledger")
	holder := untilClaim(t, claimOn(t, ns, "holder", "ledger", nil), v1alpha1.ReasonGranted)
	ask := func(name string, spec v1alpha1.LockClaimSpec) *v1alpha1.LockClaim {
		spec.LockName = "ledger"
		c := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}, Spec: spec}
		fixture.Must(t, admin.Create(t.Context(), c))
		return c
	}
	skips := untilClaim(t, ask("skips", v1alpha1.LockClaimSpec{IfHeld: "Skip"}), v1alpha1.ReasonLockHeld)
	late := untilClaim(t, ask("late", v1alpha1.LockClaimSpec{WaitTimeoutSeconds: new(int32(1))}), v1alpha1.ReasonWaitTimeout)
	fixture.Must(t, admin.Delete(t.Context(), holder))
	untilFree(t, ns, "ledger")
	for _, c := range []*v1alpha1.LockClaim{skips, late} {
		fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(c), c))
		if message := c.Status.Conditions[0].Message; c.Status.FencingToken != 0 || !strings.Contains(message, "held by LockClaim") {
			t.Errorf("%s: token %d, %s", c.Name, c.Status.FencingToken, message)
		}
	}
	untilClaim(t, ask("free", v1alpha1.LockClaimSpec{IfHeld: "Skip"}), v1alpha1.ReasonGranted)
}

// A skipped scheduled run is deleted, because concurrencyPolicy Forbid would not have created it either.
func TestTryLock_ScheduledRunIsDeleted(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "ledger")
	pod := podOf(t, jobOn(t, ns, "holder", "ledger"))
	of, skips := fromCronJob(t, ns, "cron"), withRequest(v1alpha1.IfHeldAnnotation, "Skip")
	byHand := jobOn(t, ns, "by-hand", "ledger", of, skips)
	untilFailed(t, byHand, "LockHeld", "held by Job/holder with")
	tick := jobOn(t, ns, "tick", "ledger", of, skips, withRequest(batchv1.CronJobScheduledTimestampAnnotation, "2026-01-01T03:00:00Z"))
	fixture.AwaitEvent(t, admin, ns, "", "Skipped the run at 2026-01-01T03:00:00Z: Job tick was skipped instead of waiting for DistLock ledger: held by Job/holder with")
	fixture.AwaitGone(t, admin, tick)
	setPhase(t, pod, corev1.PodSucceeded)
	untilFree(t, ns, "ledger")
}

// fromCronJob creates a CronJob that never runs, and returns an option that makes a Job one of its runs.
func fromCronJob(t *testing.T, ns, name string) func(*batchv1.Job) {
	t.Helper()
	cron := &batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name},
		Spec: batchv1.CronJobSpec{Schedule: "0 0 31 2 *", JobTemplate: batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{
			RestartPolicy: corev1.RestartPolicyNever, Containers: []corev1.Container{{Name: "main", Image: "example.com/work"}},
		}}}}},
	}
	fixture.Must(t, admin.Create(t.Context(), cron))
	return func(j *batchv1.Job) {
		j.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(cron, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	}
}

// A Job with priority is served as if it had arrived earlier.
func TestPriority_JobQueuedEarlier(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "ledger")
	pod := podOf(t, jobOn(t, ns, "holder", "ledger"))
	ordinary := jobOn(t, ns, "ordinary", "ledger")
	untilQueued(t, ns, "ledger", 1)
	urgent := jobOn(t, ns, "urgent", "ledger", withRequest(v1alpha1.AheadAnnotation, "10m"))
	claim := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "most-urgent"},
		Spec:       v1alpha1.LockClaimSpec{LockName: "ledger", AheadSeconds: new(int32(3600))},
	}
	fixture.Must(t, admin.Create(t.Context(), claim))
	untilQueued(t, ns, "ledger", 3)
	setPhase(t, pod, corev1.PodSucceeded)
	untilClaim(t, claim, v1alpha1.ReasonGranted)
	fixture.Must(t, admin.Delete(t.Context(), claim))
	for _, j := range []*batchv1.Job{urgent, ordinary} {
		untilLock(t, ns, "ledger", "held by "+j.Name, heldBy(j))
		setPhase(t, podOf(t, j), corev1.PodSucceeded)
	}
	untilFree(t, ns, "ledger")
}
