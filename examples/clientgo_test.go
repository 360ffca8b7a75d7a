package examples

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/distlock-dev/distlock/examples/clientgo"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// release is what a replica holds while it works.
type release string

const (
	onlyLease    release = "Lease"
	leaseAndLock release = "Lease and DistLock"
	onlyLock     release = "DistLock"
)

const (
	electorRetryPeriod = 50 * time.Millisecond
	// timeToStop is long enough for a standby to acquire a Lease that was released before the work has stopped.
	timeToStop = 6 * electorRetryPeriod
)

// movingService is a service whose replicas use client-go's elector, Lead or both.
type movingService struct {
	t         *testing.T
	namespace string
	replicas  []*movingReplica // oldest first
	started   int
	workers   atomic.Int32
	overlaps  atomic.Int32
}

type movingReplica struct {
	stop        func() // returns when the replica has exited
	campaigning atomic.Bool
	working     atomic.Bool
	crashed     atomic.Bool // no more requests leave the replica
}

func newMovingService(t *testing.T, first release) *movingService {
	t.Helper()
	s := &movingService{t: t, namespace: testEnv.Namespace(t)}
	fixture.In(t, testEnv.Client(), s.namespace).CreateLock("worker")
	s.start(first)
	s.awaitLeader()
	s.start(first)
	return s
}

// start adds a replica, and waits until it works or has found another leader.
func (s *movingService) start(of release) {
	s.started++
	r := &movingReplica{}
	config := rest.CopyConfig(testEnv.Config())
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return crashableTransport{next, &r.crashed} })
	leases, err := coordinationv1.NewForConfig(config)
	fixture.Must(s.t, err)
	locks, err := lock.NewClient(config, lock.Namespace(s.namespace))
	fixture.Must(s.t, err)
	election := leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: "worker"}, Client: leases,
			LockConfig: resourcelock.ResourceLockConfig{Identity: fmt.Sprint("replica-", s.started)},
		},
		LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: electorRetryPeriod, ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{OnNewLeader: func(string) { r.campaigning.Store(true) }},
	}
	work := func(ctx context.Context, _ *lock.Hold) error {
		s.work(ctx, r)
		return nil
	}
	onWait := lock.OnWait(func(lock.Waiting) { r.campaigning.Store(true) })

	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		switch of {
		case onlyLease:
			electWithLease(ctx, election, func(ctx context.Context) { s.work(ctx, r) })
		case leaseAndLock:
			_ = locks.Lead(ctx, "worker", clientgo.WithLease(election, work), onWait)
		case onlyLock:
			_ = locks.Lead(ctx, "worker", work, onWait)
		}
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = locks.Close(closing) // it fails after a crash
	})
	r.stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(r.stop)
	s.replicas = append(s.replicas, r)
	fixture.Until(s.t, "the new replica is campaigning", func() bool { return r.campaigning.Load() || r.working.Load() })
}

// electWithLease is the original service, which stops its work before it releases the Lease.
func electWithLease(ctx context.Context, config leaderelection.LeaderElectionConfig, work func(context.Context)) {
	electing, stopElector := context.WithCancel(context.WithoutCancel(ctx))
	defer stopElector()
	leaveAsStandby := context.AfterFunc(ctx, stopElector)
	config.Callbacks.OnStoppedLeading = func() {}
	config.Callbacks.OnStartedLeading = func(context.Context) {
		defer stopElector()
		if leaveAsStandby() {
			work(ctx)
		}
	}
	leaderelection.RunOrDie(electing, config)
}

func (s *movingService) work(ctx context.Context, r *movingReplica) {
	if s.workers.Add(1) > 1 {
		s.overlaps.Add(1)
	}
	r.working.Store(true)
	<-ctx.Done()
	faults.Pause(s.t.Context(), timeToStop)
	r.working.Store(false)
	s.workers.Add(-1)
}

func (s *movingService) awaitLeader() {
	s.t.Helper()
	fixture.Until(s.t, "a replica is working", func() bool { return s.workers.Load() > 0 })
}

// rollOut replaces both replicas as a Deployment does, which starts a new one before it stops an old one.
func (s *movingService) rollOut(next release, crash bool) {
	s.t.Helper()
	for range 2 {
		s.start(next)
		old := s.replicas[0]
		s.replicas = s.replicas[1:]
		old.crashed.Store(crash)
		old.stop()
		s.awaitLeader()
	}
}

type crashableTransport struct {
	next    http.RoundTripper
	crashed *atomic.Bool
}

func (c crashableTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if c.crashed.Load() {
		return nil, errors.New("the replica has crashed")
	}
	return c.next.RoundTrip(r)
}

func testMoveAndRollback(t *testing.T, crash bool) {
	t.Parallel()
	s := newMovingService(t, onlyLease)
	for _, next := range []release{leaseAndLock, onlyLock, leaseAndLock, onlyLease} {
		s.rollOut(next, crash)
		if s.overlaps.Load() > 0 {
			t.Fatalf("two replicas worked at once during the rollout of the release with the %s", next)
		}
	}
}

// The two documented releases and their rollback never have two leaders, and always get one.
func TestLeaseMove_TwoReleases(t *testing.T) { testMoveAndRollback(t, false) }

// The same holds if each old replica crashes instead of shutting down.
func TestLeaseMove_Crashes_Weekly(t *testing.T) { testMoveAndRollback(t, true) }

// Without the release in between, a move and a rollback both have two leaders.
func TestLeaseMove_OneReleaseOverlaps(t *testing.T) {
	t.Parallel()
	for from, to := range map[release]release{onlyLease: onlyLock, onlyLock: onlyLease} {
		s := newMovingService(t, from)
		s.start(to)
		fixture.Until(t, "two replicas are working", func() bool { return s.overlaps.Load() > 0 })
	}
}
