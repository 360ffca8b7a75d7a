package tenants

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

// A careless tenant creates bursts, large objects and manually written statuses, and the controller restarts halfway.
// The other tenant's Jobs must still run one at a time, without long delays.
func TestCarelessTenant_OthersAreUnaffected_Weekly(t *testing.T) {
	const jobs, maxPassed, maxMemory = 4, 50, 150 << 20
	useOwnCluster(t)
	careless, other := newTenant(t), newTenant(t)
	invariants.Enforce(t, testEnv.Client(), other.namespace)
	r := startController(t)
	ledger, queue := newLock("ledger", v1alpha1.DistLockSpec{}), make([]*batchv1.Job, jobs)
	other.create(ledger)
	careless.create(newLock("orders", v1alpha1.DistLockSpec{PerKey: true}))
	other.roundTrip()
	for i := range queue {
		queue[i] = other.newJob(fmt.Sprint("job-", i), "ledger")
		other.create(queue[i])
	}
	random := rand.New(rand.NewPCG(1, 2))
	for i, job := range queue {
		other.awaitRunning(job)
		if i == jobs/2 {
			fixture.Must(t, r.Stop())
		}
		careless.misbehave(i, random, job)
		if i == jobs/2 {
			r = startController(t)
			other.roundTrip()
		}
		burst := make(chan error, 1)
		go func() {
			burst <- careless.createMany(250, func(n int) client.Object {
				return newClaim(fmt.Sprintf("c%d-%d", i, n), fmt.Sprintf("orders.%d-%d", i, n))
			})
		}()
		other.finish(job.Name)
		other.await(job, "is complete", func() bool { return fixture.Finished(job) })
		other.await(ledger, "has passed on", func() bool { return len(ledger.Status.Holders) == 0 || ledger.Status.Holders[0].Ref.UID != job.UID })
		fixture.Must(t, <-burst)
		if job.Status.Succeeded != 1 || job.Status.Failed != 0 || job.Annotations[v1alpha1.RevokedTokenAnnotation] != "" {
			t.Errorf("%s was disturbed: %+v", job.Name, job)
		}
		if passed := careless.grantsBetween(version(t, job), version(t, ledger)); passed >= maxPassed {
			t.Errorf("%d grants passed the handover from %s", passed, job.Name)
		}
	}
	if memory, _ := gauge(t, r, faults.MemoryMetric); memory > maxMemory {
		t.Errorf("the controller uses %.0f MiB", memory/(1<<20))
	}
}

// grantsBetween counts the claims that were granted between two resourceVersions.
func (u *tenant) grantsBetween(from, to int) (n int) {
	var claims v1alpha1.LockClaimList
	fixture.Must(u.t, u.List(u.t.Context(), &claims))
	for i := range claims.Items {
		if c := &claims.Items[i]; c.Status.FencingToken != 0 && version(u.t, c) > from && version(u.t, c) < to {
			n++
		}
	}
	return n
}

// misbehave creates 20 MiB of objects, and writes statuses that name another tenant's Job.
func (u *tenant) misbehave(round int, random *rand.Rand, victim *batchv1.Job) {
	large := map[string]string{"example.com/note": strings.Repeat("x", 250_000)}
	fixture.Must(u.t, u.createMany(60, func(i int) client.Object {
		m := metav1.ObjectMeta{Name: fmt.Sprintf("large-%d-%d", round, i), Annotations: maps.Clone(large)}
		switch i % 3 {
		case 0:
			return &v1alpha1.DistLock{ObjectMeta: m}
		case 1:
			return &v1alpha1.LockClaim{ObjectMeta: m, Spec: v1alpha1.LockClaimSpec{LockName: victim.Namespace + "/ledger"}}
		}
		job := u.newJob(m.Name, "missing")
		maps.Copy(job.Annotations, large)
		job.Spec.Template.Annotations = maps.Clone(large)
		return job
	}))
	statuses := []string{
		hold("job/"+victim.Name+"/"+string(victim.UID), microTime, ref("Job", victim)),
		hold("x", microTime, `, "revokeTime": "`+microTime+`"`+ref("LockClaim", victim)),
		hold("x", microTime, ref("DistLock", victim)),
		hold("x", "2026-01-02T03:04:05Z", ""),
		hold("job/x/y", "0001-01-01T00:00:00.000000Z", `, "leaseDurationSeconds": 3`),
		`{"rules": 3000000000}`,
		`{"fencingToken": 9223372036854774784, "waiting": 2147483647, "closedSeconds": 86400}`,
		`{"queue": [{"owner": "x", "mode": "Shared", "permits": 1000000}], "failing": [{"owner": "x", "reason": "Revoked"}], "pinned": [{"owner": "x"}]}`,
	}
	for i, status := range statuses {
		l := newLock(fmt.Sprintf("manual-%d-%d", round, i), v1alpha1.DistLockSpec{})
		u.create(l)
		if err := u.writeStatus(l, "%s", status); !apierrors.IsInvalid(err) {
			fixture.Must(u.t, err)
		}
		if random.IntN(2) == 0 {
			u.create(newClaim(l.Name, l.Name))
		}
	}
}
