package lock_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// candidate is a real manager that elects its leader on a DistLock.
type candidate struct {
	*lock.ElectionLock
	elected <-chan struct{}
	end     context.CancelFunc
	ended   <-chan error
}

func newCandidate(t *testing.T, p *program, ns, identity string) candidate {
	t.Helper()
	l, err := p.ElectionLock("leader", identity)
	fixture.Must(t, err)
	m, err := ctrl.NewManager(controlPlane.Config(), ctrl.Options{
		LeaderElection: true, LeaderElectionNamespace: ns, LeaderElectionResourceLockInterface: l, LeaderElectionReleaseOnCancel: true,
		LeaseDuration: new(fixture.SteadyLease), RenewDeadline: new(10 * time.Second), RetryPeriod: new(300 * time.Millisecond),
		Metrics: server.Options{BindAddress: "0"},
	})
	fixture.Must(t, err)
	fixture.Must(t, m.AddHealthzCheck("ping", healthz.Ping))
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- m.Start(ctx) }()
	t.Cleanup(end)
	return candidate{l, m.Elected(), end, ended}
}

func (c candidate) awaitElected(t *testing.T) {
	t.Helper()
	select {
	case <-c.elected:
	case err := <-c.ended:
		t.Fatalf("the manager of %s ended: %v", c.Identity(), err)
	case <-time.After(waitTimeout):
		t.Fatalf("%s was never elected", c.Identity())
	}
}

// A controller-runtime manager elects its leader through a DistLock.
func TestElectionLock_ManagerElectsLeader_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "leader", v1alpha1.DistLockSpec{})
	p, q := newProgram(t, ns), newProgram(t, ns)
	first := newCandidate(t, p, ns, "first")
	first.awaitElected(t)
	second := newCandidate(t, q, ns, "second")
	held := fixture.Await(t, admin, l, "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	if h := held.Status.Holders[0]; h.Owner != first.Identity() || !strings.HasPrefix(h.Owner, "first_") || h.FencingToken != first.Token() || *h.LeaseDurationSeconds != fixture.SteadyLeaseSeconds {
		t.Errorf("held by %+v, want first with token %d", h, first.Token())
	}
	fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool {
		return l.Status.Holders[0].Owner == first.Identity() && l.Status.Holders[0].RenewTime.After(held.Status.Holders[0].RenewTime.Time)
	})
	select {
	case <-second.elected:
		t.Fatal("two leaders")
	default:
	}
	first.end()
	fixture.Must(t, <-first.ended)
	second.awaitElected(t)
	if second.Token() <= first.Token() {
		t.Errorf("token %d after %d", second.Token(), first.Token())
	}
}

// A leader that cannot reach the API server has stopped before the next one leads.
func TestElectionLock_PartitionedLeaderStopsFirst_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "leader", v1alpha1.DistLockSpec{})
	p, q := newProgram(t, ns), newProgram(t, ns)
	first := newCandidate(t, p, ns, "first")
	first.awaitElected(t)
	second := newCandidate(t, q, ns, "second")
	p.behave(unreachable)
	second.awaitElected(t)
	select {
	case err := <-first.ended: // controller-runtime ends the manager that has lost
		if err == nil {
			t.Error("the partitioned manager ended without an error")
		}
	default:
		t.Error("the second leads, and the first has not stopped")
	}
}

// The former process of that name may still run somewhere, with its own token.
func TestElectionLock_RestartedCandidateWithSameName(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "leader", v1alpha1.DistLockSpec{})
	before, err := newProgram(t, ns).ElectionLock("leader", "worker-0")
	fixture.Must(t, err)
	again, err := newProgram(t, ns).ElectionLock("leader", "worker-0")
	fixture.Must(t, err)
	fixture.Must(t, before.Update(t.Context(), resourcelock.LeaderElectionRecord{HolderIdentity: before.Identity(), LeaseDurationSeconds: 15}))
	record, _, err := again.Get(t.Context())
	fixture.Must(t, err)
	if record.HolderIdentity != before.Identity() || record.HolderIdentity == again.Identity() {
		t.Errorf("%s leads, and the new process is %s", record.HolderIdentity, again.Identity())
	}
	wantIs(t, again.Update(t.Context(), resourcelock.LeaderElectionRecord{HolderIdentity: again.Identity(), LeaseDurationSeconds: 15}), lock.ErrHeld)
	if now := read(t, l).Status; len(now.Holders) != 1 || now.Holders[0].FencingToken != before.Token() {
		t.Errorf("got %+v", now)
	}
}

// Otherwise a leader would continue with another token, unaware that others have led.
func TestElectionLock_LostLockNotRegranted_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	l := lockIn(t, ns, "leader", v1alpha1.DistLockSpec{})
	candidate, err := newProgram(t, ns).ElectionLock("leader", "worker-0")
	fixture.Must(t, err)
	began, ended := make(chan int64), make(chan int64, 1)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: candidate, LeaseDuration: 10 * time.Second, RenewDeadline: 3 * time.Second, RetryPeriod: 300 * time.Millisecond,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { began <- candidate.Token() },
			OnStoppedLeading: func() { ended <- candidate.Token() },
		},
	})
	fixture.Must(t, err)
	go elector.Run(t.Context())
	token := <-began
	for deposed := false; !deposed; { // its renewals may be in between
		now := read(t, l)
		now.Status.Holders = nil
		deposed = admin.Status().Update(t.Context(), now) == nil
	}
	select {
	case last := <-ended:
		if last != token {
			t.Errorf("it led with token %d, and then with %d", token, last)
		}
	case <-time.After(30 * time.Second):
		t.Errorf("it leads on, and the lock is held by %+v; its token was %d", read(t, l).Status.Holders, token)
	}
	go elector.Run(t.Context()) // and campaigns again
	if again := <-began; again <= token {
		t.Errorf("token %d after %d", again, token)
	}
}
