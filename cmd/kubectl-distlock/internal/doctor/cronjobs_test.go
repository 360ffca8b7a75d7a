package doctor

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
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
