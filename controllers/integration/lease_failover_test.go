package integration_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

// expirySlack is the extra time that a hold may take to expire on a busy machine.
const expirySlack = 10 * time.Second

// expiresAfter returns the lease and its margin.
func expiresAfter(leaseSeconds int32) time.Duration {
	lease := time.Duration(leaseSeconds) * time.Second
	return lease + max(lease/10, 250*time.Millisecond)
}

// expectExpiredInTime checks that a hold expired after the lease and its margin, and not much later.
func expectExpiredInTime(t *testing.T, took, expected time.Duration) {
	t.Helper()
	if took < expected || took > expected+expirySlack {
		t.Errorf("it took %v, want %v and at most %v more", took, expected, expirySlack)
	}
}

// The leader is killed halfway through a dead holder's lease. The second replica must not restart the lease timer.
func TestFailover_KeepsLeases_Slow(t *testing.T) {
	t.Parallel()
	const lease = 24 // much longer than the election takes
	ns := namespace(t)
	elected := withManager(func(o *ctrl.Options) {
		o.LeaderElection, o.LeaderElectionNamespace = true, v1alpha1.ControllerNamespace
		o.LeaderElectionID = "distlock-controller-manager.distlock.dev" // the name that the Role allows
		o.LeaseDuration, o.RenewDeadline, o.RetryPeriod = new(8*time.Second), new(6*time.Second), new(250*time.Millisecond)
	})
	leader := startController(t, ns, elected)
	await(t, leader.mgr.Elected(), "the first election")
	standby := startController(t, ns, elected)
	if !standby.mgr.GetCache().WaitForCacheSync(t.Context()) {
		t.Fatal("the standby never saw the cluster")
	}
	begun := time.Now()
	newHolder(t, ns, "service", lease)
	next := claimOn(t, ns, "next", "service", nil)
	await(t, time.After(lease/2*time.Second), "the middle of the lease")
	select {
	case <-standby.mgr.Elected():
		t.Fatal("both replicas are the leader")
	default:
	}
	leader.kill()
	untilClaim(t, next, v1alpha1.ReasonGranted)
	expectExpiredInTime(t, time.Since(begun), expiresAfter(lease)) // if the count began at the election, it would take twelve seconds more
}

// A killed holder's lock is granted again after its lease has expired.
func TestLease_HolderKilled_Slow(t *testing.T) {
	t.Parallel()
	ns := newServedLock(t, "service")
	child := startHolder(t, ns)
	held := untilLock(t, ns, "service", "held by another process", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	token := held.Status.FencingToken
	next := untilClaim(t, claimOn(t, ns, "next", "service", nil), v1alpha1.ReasonWaiting)
	renewals, last := 0, held.Status.Holders[0].RenewTime
	untilLock(t, ns, "service", "renewed for longer than its lease", func(l *v1alpha1.DistLock) bool {
		if h := l.Status.Holders[0]; h.FencingToken == token && !h.RenewTime.Equal(&last) {
			renewals, last = renewals+1, h.RenewTime
		}
		return renewals > 9
	})
	child.Kill()
	after := untilLock(t, ns, "service", "held by the next", func(l *v1alpha1.DistLock) bool {
		if h := l.Status.Holders; len(h) == 1 && h[0].FencingToken == token {
			last = h[0].RenewTime
		}
		return heldByClaim(next)(l)
	})
	h := after.Status.Holders[0]
	expectExpiredInTime(t, h.AcquireTime.Sub(last.Time), expiresAfter(fixture.SteadyLeaseSeconds)) // both times are from the same clock
	if h.FencingToken <= token {
		t.Errorf("token %d after token %d", h.FencingToken, token)
	}
}

const holderEnv = "DISTLOCK_TEST_HOLDER" // its value is the namespace

// startHolder starts this test binary as a program that holds and renews the lock "service".
func startHolder(t *testing.T, ns string) *process.Process {
	t.Helper()
	self, err := os.Executable()
	fixture.Must(t, err)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), holderEnv+"="+ns, clientcmd.RecommendedConfigPathEnvVar+"="+kubeconfig)
	cmd.Stderr = os.Stderr
	child, err := process.Start(cmd)
	fixture.Must(t, err)
	t.Cleanup(child.Kill)
	return child
}

// holdUntilKilled is the program that startHolder starts.
func holdUntilKilled(ns string) int {
	err := func(ctx context.Context) error {
		config, err := clientcmd.BuildConfigFromFlags("", os.Getenv(clientcmd.RecommendedConfigPathEnvVar))
		if err != nil {
			return err
		}
		if admin, err = client.NewWithWatch(config, client.Options{Scheme: env.Scheme()}); err != nil {
			return err
		}
		h := &holder{ns: ns, lock: "service", lease: fixture.SteadyLeaseSeconds}
		if err := h.acquire(ctx); err != nil {
			return err
		}
		return h.renewUntil(ctx)
	}(context.Background())
	fmt.Fprintln(os.Stderr, "the holder in", ns, "ended by itself:", err)
	return 1
}

// A dead client had two requests for the lock. They must cost the other waiters only one lease.
func TestQueue_DeadWaiterAtHead(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	ask := func(name string) *v1alpha1.LockClaim {
		c := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}}
		c.Spec = v1alpha1.LockClaimSpec{LockName: "nightly", LeaseDurationSeconds: new(int32(3)), Client: "killed"}
		fixture.Must(t, admin.Create(t.Context(), c))
		return c
	}
	startController(t, ns)
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{})
	first := untilClaim(t, claimOn(t, ns, "first", "nightly", nil), v1alpha1.ReasonGranted)
	dead := ask("dead")
	untilQueued(t, ns, "nightly", 1)
	again := ask("dead-again")
	untilQueued(t, ns, "nightly", 2)
	next := claimOn(t, ns, "next", "nightly", nil)
	untilQueued(t, ns, "nightly", 3)
	third := claimOn(t, ns, "third", "nightly", nil)
	before := untilQueued(t, ns, "nightly", 4)

	fixture.Must(t, admin.Delete(t.Context(), first))
	untilLock(t, ns, "nightly", "held by the next", heldByClaim(next))
	fixture.Must(t, admin.Delete(t.Context(), next))
	var grants []v1alpha1.Hold
	for _, l := range lockVersions(t, before, heldByClaim(third)) {
		for _, h := range l.Status.Holders {
			if n := len(grants); n == 0 || grants[n-1].FencingToken != h.FencingToken {
				grants = append(grants, h)
			}
		}
	}

	var owners []string
	for _, h := range grants {
		owners = append(owners, h.Ref.Name)
	}
	if got := fmt.Sprint(owners); got != "[first dead next third]" && got != "[dead next third]" {
		t.Fatalf("granted to %s", got)
	}
	last := grants[len(grants)-3:]
	expectExpiredInTime(t, last[1].AcquireTime.Sub(last[0].AcquireTime.Time), expiresAfter(3))
	for _, c := range []*v1alpha1.LockClaim{dead, again} {
		if err := admin.Get(t.Context(), client.ObjectKeyFromObject(c), c); !apierrors.IsNotFound(err) {
			t.Errorf("the dead waiter's claim %s: %v, want not found", c.Name, err)
		}
	}
}
