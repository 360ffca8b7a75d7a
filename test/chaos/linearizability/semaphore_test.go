package linearizability

import (
	"context"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/internal/testing/load"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/test/framework/slowetcd"
)

// A busy semaphore with slow writes stays within its capacity, serves every request and stops no holder, while first
// the leader and then all replicas are killed.
func TestBusySemaphore_SlowWritesAndControllerKills(t *testing.T) {
	const permits, callers, longHolders, phase = 12, 10, 3, 7 * time.Second
	e := env.New(t, env.WithoutJobs, func(o *cluster.Options) {
		o.EtcdProxy = func(etcd string) string {
			proxy := slowetcd.Start(etcd)
			t.Cleanup(func() { fixture.Must(t, proxy.Stop()) })
			return proxy.URL
		}
	})
	var replicas []*faults.Replica
	for range 2 {
		replicas = append(replicas, faults.StartReplica(t, e.Cluster, faults.ReplicaOptions{Flags: []string{env.WithoutWebhook}, Once: true}))
	}
	leader, err := faults.AwaitLeader(t.Context(), replicas)
	fixture.Must(t, err)
	namespace := e.Namespace(t)
	invariants.Enforce(t, e.Client(), namespace)
	workspace := fixture.In(t, e.Client(), namespace)
	workspace.CreateLock("busy", fixture.Spec(v1alpha1.DistLockSpec{Capacity: new(int32(permits))}))
	var clients []*lock.Client
	for range longHolders + callers {
		c, err := lock.NewClient(e.Config(), lock.Namespace(namespace))
		fixture.Must(t, err)
		t.Cleanup(func() { fixture.Must(t, c.Close(context.WithoutCancel(t.Context()))) })
		clients = append(clients, c)
	}

	killAll := func() {
		for _, r := range replicas {
			r.Kill()
		}
	}
	restart := func() {
		faults.StartReplica(t, e.Cluster, faults.ReplicaOptions{Flags: []string{env.WithoutWebhook}})
	}
	w := &load.Workload{
		Clients: clients[longHolders:], Lock: "busy", Permits: permits, MinWork: 200 * time.Millisecond, ExtraWork: 400 * time.Millisecond,
		Timeout: time.Minute, Period: 4 * phase,
	}
	result := make(chan load.Result)
	go func() {
		result <- w.HoldDuring(t.Context(), clients[:longHolders], func() load.Result { return w.Loop(t.Context(), callers) })
	}()
	for _, fault := range []func(){leader.Kill, killAll, restart} {
		faults.Pause(t.Context(), phase)
		fault()
	}

	r := <-result
	t.Logf("%d requests, with a median wait of %s", r.Requested, r.MedianWait())
	if r.Err != nil || r.Lost > 0 || r.ServedPercent() != 100 {
		t.Errorf("verdict: the busy semaphore served %.0f%% and lost %d holders; error: %v", r.ServedPercent(), r.Lost, r.Err)
	}
	workspace.AwaitLock("busy", "free", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 0 })
}
