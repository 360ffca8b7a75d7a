package containers

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// The next container starts only after a process that traps SIGTERM is gone.
func TestJobRelease_ProcessTrapsSIGTERM(t *testing.T) {
	s := newNodeFixture(t)
	s.lock("ledger")
	s.job("stubborn", "ledger", []string{"-for=10m", "-linger=20s"})
	s.awaitEntry(1, guard.Started, "stubborn")
	s.job("next", "ledger", nil)
	s.untilWaiting("ledger", 1)
	revoked := s.logTime()
	s.revoke("ledger")
	signaled, ended, next := s.awaitEntry(1, guard.Signaled, "stubborn"), s.awaitEntry(1, guard.Ended, "stubborn"), s.awaitEntry(1, guard.Started, "next")
	t.Logf("SIGTERM %s after the revocation; it ended %s later, and the next one began %s after that",
		formatDuration(signaled.At-revoked), formatDuration(ended.At-signaled.At), formatDuration(next.At-ended.At))
	if next.At < ended.At || ended.At-signaled.At < 20*time.Second {
		t.Errorf("the next one did not wait: %s", text(s.log()))
	}
	s.awaitEntry(2, guard.Started, "stubborn") // when it has the lock again, with another token
	s.expectNoOverlap()
}

// The Job keeps the lock when its container is killed. The replacement container has the same token, and the next Job
// waits until this Job has finished.
func TestJobRelease_ContainerKilled(t *testing.T) {
	t.Parallel()
	for name, killed := range map[string]struct {
		policy corev1.RestartPolicy
		eats   bool
		reason string
	}{
		"by SIGKILL, and its pod is replaced":         {corev1.RestartPolicyNever, false, "Error"},
		"by SIGKILL, and is started again":            {corev1.RestartPolicyOnFailure, false, "Error"},
		"for want of memory, and its pod is replaced": {corev1.RestartPolicyNever, true, "OOMKilled"},
		"for want of memory, and is started again":    {corev1.RestartPolicyOnFailure, true, "OOMKilled"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newNodeFixture(t)
			s.lock("ledger")
			flags := []string{"-for=10m,3s"}
			if killed.eats {
				flags = append(flags, "-eat")
			}
			s.job("killed", "ledger", flags, func(j *batchv1.JobSpec) {
				j.Template.Spec.RestartPolicy = killed.policy
				j.Template.Spec.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("64Mi")}
			})
			first := s.awaitEntry(1, guard.Started, "killed")
			s.job("next", "ledger", nil)
			if !killed.eats {
				s.signal("KILL", first.Pod)
			}
			if why := s.terminationReason(first.Pod); why != killed.reason {
				t.Errorf("the kubelet reported %q, want %q", why, killed.reason)
			}
			second, ended, next := s.awaitEntry(2, guard.Started, "killed"), s.awaitEntry(1, guard.Ended, "killed"), s.awaitEntry(1, guard.Started, "next")
			s.expectNoOverlap()
			t.Logf("began again after %s; the next one %s after its end", formatDuration(second.At-first.At), formatDuration(next.At-ended.At))
			if inPlace := second.Pod == first.Pod; inPlace != (killed.policy == corev1.RestartPolicyOnFailure) {
				t.Errorf("%s and then %s worked, with restartPolicy %s", first.Pod, second.Pod, killed.policy)
			}
			if second.Token != first.Token || next.Token <= second.Token {
				t.Errorf("tokens %d, %d, and %d of the next Job", first.Token, second.Token, next.Token)
			}
		})
	}
}

// A Job that fails with its container hands the lock over to the next Job.
func TestJobRelease_JobFails(t *testing.T) {
	s := newNodeFixture(t)
	s.lock("ledger")
	s.job("killed", "ledger", []string{"-for=10m"}, func(j *batchv1.JobSpec) { j.BackoffLimit = new(int32(0)) })
	first := s.awaitEntry(1, guard.Started, "killed")
	s.job("next", "ledger", nil)
	s.untilWaiting("ledger", 1)
	killed := s.signal("KILL", first.Pod)
	next := s.awaitEntry(1, guard.Started, "next")
	t.Logf("the next one began %s after SIGKILL", formatDuration(next.At-killed))
	s.expectNoOverlap()
}

// The gate stores a different phase from the one that the kubelet reports. The kubelet must still remove the pod.
func TestPodReplacement_DeletedPodExitsWithZero(t *testing.T) {
	s := newNodeFixture(t)
	s.lock("ledger")
	s.job("drained", "ledger", []string{"-for=10m,1s", "-linger=2s", "-clean"})
	s.awaitEntry(1, guard.Started, "drained")
	pod := s.podOf("drained")
	fixture.Must(s, c.Delete(t.Context(), pod))
	s.awaitEntry(2, guard.Started, "drained")
	s.expectNoOverlap()
	fixture.AwaitGone(s, c, pod)
}
