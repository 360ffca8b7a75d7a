package doctor

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// Only a CronJob that has recently used a lock is expected to request it.
func TestLocks_CronJobNoLongerRequestsLock(t *testing.T) {
	suite.NeedControlPlane(t)
	p := &brokenCluster{T: t, Client: cluster.Client(), config: cluster.Config(), namespace: cluster.Namespace(t)}
	fixture.In(t, cluster.Client(), p.namespace).CreateLock("ledger")
	history := &v1alpha1.LockHistory{ObjectMeta: p.named("ledger"), RecordedSince: metav1.Now(), RecordedUntil: metav1.Now()}
	for name, age := range map[string]time.Duration{"invoices": time.Hour, "retired": recentHistory + time.Hour} {
		cron := &batchv1.CronJob{ObjectMeta: p.named(name), Spec: batchv1.CronJobSpec{Schedule: "0 3 1 1 *"}}
		cron.Spec.JobTemplate.Spec = fixture.Job(p.namespace, name, "ledger", "true").Spec
		fixture.Must(t, p.Create(t.Context(), cron))
		since := metav1.NewTime(time.Now().Add(-age))
		history.Turns = append(history.Turns, v1alpha1.PastTurn{Holder: "Job/" + name + "-29972640", State: v1alpha1.TurnReleased, HeldSince: since})
	}
	fixture.Must(t, p.Create(t.Context(), history))
	p.shows("LockNoLongerRequested", "CronJob "+p.namespace+"/invoices")
	p.follow(remedy.RestoreRequest, func() error {
		return p.patch(&batchv1.CronJob{ObjectMeta: p.named("invoices")}, `{"metadata": {"annotations": {"distlock.dev/lock": "ledger"}}}`)
	})
}

// createOnceCronJob creates a CronJob that requests a lock with a run-once name.
func (p brokenCluster) createOnceCronJob(name, lock, once string) *batchv1.CronJob {
	cron := &batchv1.CronJob{ObjectMeta: p.named(name, v1alpha1.LockAnnotation, lock, v1alpha1.OnceAnnotation, once)}
	cron.Spec.Schedule = "0 3 1 1 *"
	cron.Spec.JobTemplate.Spec = fixture.Job(p.namespace, name, lock, "true").Spec
	fixture.Must(p, p.Create(p.Context(), cron))
	return cron
}

// A copy of a CronJob that keeps its run-once name gets a warning, which either remedy removes. Its neighbors get none.
func TestLocks_CronJobsShareOnceName(t *testing.T) {
	suite.NeedControlPlane(t)
	p := &brokenCluster{T: t, Client: cluster.Client(), config: cluster.Config(), namespace: cluster.Namespace(t)}
	for _, name := range []string{"ledger", "reports", "regions"} {
		lock := &v1alpha1.DistLock{ObjectMeta: p.named(name), Spec: v1alpha1.DistLockSpec{Remember: 10, PerKey: name == "regions"}}
		fixture.Must(t, p.Create(t.Context(), lock))
	}
	original := p.createOnceCronJob("invoices", "ledger", "invoices")
	p.createOnceCronJob("other-name", "ledger", "refunds")
	p.createOnceCronJob("other-lock", "reports", "invoices")
	retired := p.createOnceCronJob("retired", "ledger", "refunds")
	fixture.Must(t, p.patch(retired, `{"spec": {"suspend": true}}`))
	if report := p.report(t.Context()); strings.Contains(report, diagnosis.OnceNameShared) {
		t.Fatalf("no work is lost, but doctor reports:\n%s", report)
	}

	copied := p.createOnceCronJob("payments", "ledger", "invoices")
	p.shows("OnceNameShared (warning): CronJob/invoices, CronJob/payments", "only one of them runs for each scheduled time")
	p.follow(remedy.ShareOrRename, func() error {
		return p.patch(copied, `{"metadata": {"annotations": {"distlock.dev/once": "payments"}}}`)
	})

	const declaration = `{"metadata": {"annotations": {"distlock.dev/if-done": "Skip"}}}`
	duplicate := p.createOnceCronJob("invoices-green", "ledger", "invoices")
	fixture.Must(t, p.patch(duplicate, declaration))
	p.shows("Skipped runs of CronJob/invoices fail")
	p.follow(remedy.ShareOrRename, func() error { return p.patch(original, declaration) })

	// A key does not exist between runs.
	p.createOnceCronJob("key", "regions.eu", "close")
	p.createOnceCronJob("key-copy", "regions.eu", "close")
	p.shows("OnceNameShared (warning): CronJob/key, CronJob/key-copy")
}

// The lock's namespace sees a copy in a guest namespace. A guest sees only its own CronJobs.
func TestLocks_GuestsShareOnceName(t *testing.T) {
	suite.NeedControlPlane(t)
	host := &brokenCluster{T: t, Client: cluster.Client(), config: cluster.Config(), namespace: cluster.Namespace(t)}
	guest := &brokenCluster{T: t, Client: cluster.Client(), config: cluster.Config(), namespace: cluster.Namespace(t)}
	lock := &v1alpha1.DistLock{ObjectMeta: host.named("disks"), Spec: v1alpha1.DistLockSpec{Remember: 10, AllowedNamespaces: []string{guest.namespace}}}
	fixture.Must(t, host.Create(t.Context(), lock))
	host.createOnceCronJob("photos", "disks", "backup")
	guest.createOnceCronJob("mail", host.namespace+"/disks", "backup")
	host.shows("OnceNameShared (warning)", "CronJob/photos", "CronJob/"+guest.namespace+"/mail")

	guest.createOnceCronJob("wiki", host.namespace+"/disks", "backup")
	guest.shows("OnceNameShared (warning)", "CronJob/"+guest.namespace+"/wiki")
	if report := guest.report(t.Context()); strings.Contains(report, "photos") {
		t.Errorf("the guest sees a CronJob of another namespace:\n%s", report)
	}
}

// If something other than a full quota rejects the runs of a CronJob, the advice does not mention quotas.
func TestLocks_RunsRejectedWithoutQuota(t *testing.T) {
	suite.NeedControlPlane(t)
	p := &brokenCluster{T: t, Client: cluster.Client(), config: cluster.Config(), namespace: cluster.Namespace(t)}
	fixture.In(t, cluster.Client(), p.namespace).CreateLock("ledger")
	cron := &batchv1.CronJob{ObjectMeta: p.named("nightly", v1alpha1.LockAnnotation, "ledger"), Spec: batchv1.CronJobSpec{Schedule: "0 * * * *"}}
	cron.Spec.JobTemplate.Spec = probeJob("").Spec
	// The API server validates this label only in a Job.
	cron.Spec.JobTemplate.Labels = map[string]string{"team": "not a label value"}
	fixture.Must(t, p.Create(t.Context(), cron))
	p.makeRunDue(cron)
	p.shows("RunsNotCreated: CronJob " + p.namespace + "/nightly")
	if report := p.report(t.Context()); strings.Contains(report, "count against") {
		t.Errorf("doctor gives advice about a quota:\n%s", report)
	}
	p.follow(remedy.AllowRuns, func() error {
		return p.patch(cron, `{"spec": {"schedule": "2 * * * *", "jobTemplate": {"metadata": {"labels": {"team": "billing"}}}}}`)
	})
}
