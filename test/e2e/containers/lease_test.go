package containers

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// long is a lease that outlasts every test, so a grant can't be due to its expiry. Tests that wait for an expiry use
// the default lease.
const (
	longLease = "-lease=5m"
	lease     = v1alpha1.DefaultLeaseSeconds * time.Second
)

// A program releases its lock on SIGTERM. Otherwise the kubelet's report ends the hold, which requires a leader before
// the pod is removed.
func TestLease_EndsWhenPodIsDeleted(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{
		"as soon as its program has ended":    {longLease, "-for=10m"},
		"also when its program heeds nothing": {longLease, "-for=10m", "-deaf"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newNodeFixture(t)
			managers.RLock()
			defer managers.RUnlock()
			s.account()
			s.lock("ledger")
			deleted := s.holder("deleted", "ledger", flags, func(p *corev1.PodSpec) { p.TerminationGracePeriodSeconds = new(int64(2)) })
			s.awaitEntry(1, guard.Started, "deleted")
			s.holder("next", "ledger", nil)
			s.untilWaiting("ledger", 1)
			now := s.logTime()
			fixture.Must(s, c.Delete(t.Context(), deleted))
			next := s.awaitEntry(1, guard.Started, "next")
			s.expectNoOverlap()
			t.Logf("the next one began %s after the deletion", formatDuration(next.At-now))
			if took := next.At - now; took > time.Minute {
				t.Errorf("it began after %s", took)
			}
		})
	}
}

// A killed application's lock is free when the kubelet reports that its pod has terminated.
func TestLease_EndsWhenKilledPodTerminates(t *testing.T) {
	s := newNodeFixture(t)
	s.account()
	s.lock("ledger")
	s.holder("killed", "ledger", []string{longLease, "-for=10m"})
	first := s.awaitEntry(1, guard.Started, "killed")
	s.holder("next", "ledger", nil)
	s.untilWaiting("ledger", 1)
	killed := s.signal("KILL", "killed")
	next := s.awaitEntry(1, guard.Started, "next")
	s.expectNoOverlap()
	t.Logf("the next one began %s after SIGKILL, with token %d after %d", formatDuration(next.At-killed), next.Token, first.Token)
	if took := next.At - killed; took > time.Minute || next.Token <= first.Token {
		t.Errorf("it began after %s, with token %d after %d", took, next.Token, first.Token)
	}
}

// A replacement process waits for the old lease like any other, whether it runs in the same pod or in a new pod of the
// same name.
func TestOwner_ReplacementPodIsDistinct(t *testing.T) {
	t.Parallel()
	flags := []string{"-for=10m"}
	isNot := func(s *nodeFixture, first, second guard.Entry, killed time.Duration) {
		s.Helper()
		s.expectNoOverlap()
		s.Logf("a lease of %s: the replacement began to work %s after SIGKILL, with token %d after %d", lease, formatDuration(second.At-killed), second.Token, first.Token)
		// The last renewal was at most a third of the lease earlier.
		if took := second.At - killed; took < lease*2/3 || took > time.Minute || second.Token <= first.Token {
			s.Errorf("it began after %s, with token %d after %d", took, second.Token, first.Token)
		}
	}
	t.Run("by a container in the same pod", func(t *testing.T) {
		s := newNodeFixture(t)
		s.account()
		s.lock("ledger")
		s.holder("same", "ledger", flags, func(p *corev1.PodSpec) { p.RestartPolicy = corev1.RestartPolicyAlways })
		first := s.awaitEntry(1, guard.Started, "same")
		killed := s.signal("KILL", "same")
		isNot(s, first, s.awaitEntry(2, guard.Started, "same"), killed)
	})
	t.Run("by a pod under the same name", func(t *testing.T) {
		s := newNodeFixture(t)
		s.account()
		s.lock("ledger")
		pod := s.holder("same", "ledger", flags)
		first := s.awaitEntry(1, guard.Started, "same")
		killed := s.signal("KILL", "same")
		fixture.Must(s, c.Delete(t.Context(), pod, client.GracePeriodSeconds(0))) // by force, so its end is never reported
		s.holder("same", "ledger", flags)
		isNot(s, first, s.awaitEntry(2, guard.Started, "same"), killed)
	})
}

// A stopped process keeps its file lock, so the guard reports an overlap. The checks below show that the token makes
// this harmless.
func TestLease_StoppedProcessLosesLock(t *testing.T) {
	s := newNodeFixture(t)
	s.account()
	s.lock("ledger")
	s.holder("stopped", "ledger", []string{"-for=10m"})
	first := s.awaitEntry(1, guard.Started, "stopped")
	s.holder("next", "ledger", nil)
	s.untilWaiting("ledger", 1)
	stopped := s.signal("STOP", "stopped")
	next := s.awaitEntry(1, guard.Overlap, "next")
	t.Logf("a lease of %s: the next one began %s after SIGSTOP, with token %d after %d", lease, formatDuration(next.At-stopped), next.Token, first.Token)
	if took := next.At - stopped; took < lease*2/3 || took > 3*lease || next.Token <= first.Token {
		t.Errorf("it began after %s, with token %d after %d", took, next.Token, first.Token)
	}
	s.signal("CONT", "stopped")
	s.awaitEntry(1, guard.Signaled, "stopped")
	ended := fixture.Await(s, c, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: "stopped"}}, "failed",
		func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodFailed })
	if containerLog := ended.Status.ContainerStatuses[0].State.Terminated.Message; !strings.Contains(containerLog, "the hold was lost") {
		t.Errorf("got %q", containerLog)
	}
}
