package install

import (
	"fmt"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Without the FlowSchema for leader election, a burst of 3,000 Jobs restarts no replica. Half of the Jobs share one
// lock, and the others are spread over 500 locks.
func TestElection_BurstOfJobs_Weekly(t *testing.T) {
	const jobs, spreadLocks, creators = 3000, 500, 50
	e := env.New(t)
	ns := e.Namespace(t)
	if schemas := e.Shell(t, t.TempDir(), ns, "kubectl get flowschemas -l app.kubernetes.io/name=distlock -o name"); schemas != "" {
		t.Fatalf("the default installation has %s", schemas)
	}
	var replicas []*faults.Replica
	for _, name := range []string{"first", "second"} {
		replicas = append(replicas, faults.StartReplica(t, e.Cluster, faults.ReplicaOptions{Name: name, Flags: []string{env.WithoutWebhook}}))
	}
	leader, err := faults.AwaitLeader(t.Context(), replicas)
	fixture.Must(t, err)
	in := fixture.In(t, e.Client(), ns)
	in.CreateLock("shared")
	for i := range spreadLocks {
		in.CreateLock(fmt.Sprint("spread-", i))
	}

	began := time.Now()
	workqueue.ParallelizeUntil(t.Context(), creators, jobs, func(i int) {
		lock := "shared"
		if i%2 == 0 {
			lock = fmt.Sprint("spread-", i/2%spreadLocks)
		}
		if err := e.Client().Create(t.Context(), fixture.Job(ns, fmt.Sprint("job-", i), lock)); err != nil {
			t.Error(err)
		}
	})
	t.Logf("created %d Jobs in %s", jobs, time.Since(began).Round(time.Second))
	fixture.Until(t, "each Job holds its lock or is waiting for it", func() bool {
		var locks v1alpha1.DistLockList
		fixture.Must(t, e.Client().List(t.Context(), &locks, client.InNamespace(ns)))
		requests := 0
		for _, l := range locks.Items {
			requests += len(l.Status.Holders) + int(l.Status.Waiting)
		}
		return requests == jobs
	})
	t.Logf("queued them after %s", time.Since(began).Round(time.Second))

	// The leader is still recording events, and would take up to a lease to notice that its renewals are failing.
	queued := time.Now()
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: v1alpha1.ControllerNamespace, Name: diagnosis.LeaderLease}}
	fixture.Await(t, e.Client(), lease, "renewed two leases after the burst", func(l *coordinationv1.Lease) bool {
		duration := time.Duration(*l.Spec.LeaseDurationSeconds) * time.Second
		return l.Spec.RenewTime.Sub(queued) > 2*duration
	})
	for _, r := range replicas {
		if r.Ended() > 0 {
			t.Errorf("the replica %s was restarted %d times", r.Name, r.Ended())
		}
	}
	if faults.Leader(t.Context(), replicas) != leader {
		t.Errorf("the replica %s is no longer the leader", leader.Name)
	}
}
