package containers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/e2e/containers/guard"
)

// This is the Job from examples/container. It runs a different command, because the image has no shell.
func TestRun_MutualExclusion(t *testing.T) {
	s := newNodeFixture(t)
	s.account()
	s.lock("reports")
	manifest, err := os.ReadFile(filepath.Join("..", "..", "..", "examples", "container", "job.yaml"))
	fixture.Must(s, err)
	j := &batchv1.Job{}
	fixture.Must(s, yaml.UnmarshalStrict(manifest, j))
	entry := j.Spec.Template.Spec.Containers[0].Command
	work := s.pod(append(entry[:len(entry)-1], "/work", "guard", "-for=2s")...)
	work.ServiceAccountName = "holder"
	j.Namespace, j.Spec.Template.Spec = s.ns, work
	fixture.Must(s, c.Create(t.Context(), j))
	fixture.Await(s, c, j, "complete", func(j *batchv1.Job) bool { return j.Status.Succeeded == 3 })
	s.awaitEntry(3, guard.Ended, "")
	s.expectNoOverlap()
}

// An image without the plugin runs under a lock, with restricted Pod Security and a quota that requires requests.
func TestRun_AnyImageWalkthrough(t *testing.T) {
	r := newReader(t, "scripts/commands.md")
	r.lock("ledger")
	r.must("kubectl create quota requests --hard=requests.cpu=100m,requests.memory=128Mi")
	r.must("kubectl wait quota/requests --for=jsonpath={.status.used} --timeout=" + waitTimeout.String())
	r.followPage()
}

// The run subcommand exits with its command's code.
func TestRun_ExitCode(t *testing.T) {
	s := newNodeFixture(t)
	s.account()
	s.lock("ledger")
	s.wantExitCode(s.underPlugin("seven", nil, "-exit=7"), 7)
	killed := s.underPlugin("killed", nil, "-for=10m")
	s.awaitEntry(1, guard.Started, killed.Name)
	command := processes(t, s.defaultNode, "STAGE="+s.ns, "HOSTNAME=killed", "DISTLOCK_NAME=ledger") // the command itself, and not kubectl distlock run
	_, err := s.defaultNode.Shell(t.Context(), "kill -9 "+strings.Join(command, " "))
	fixture.Must(s, err)
	s.wantExitCode(killed, 128+9)
}

// When its pod is deleted, the command gets SIGTERM and time to finish. The lock is released immediately afterwards.
func TestRun_ForwardsSIGTERM(t *testing.T) {
	s := newNodeFixture(t)
	s.account()
	s.lock("ledger")
	evicted := s.underPlugin("evicted", []string{"--lease=5m"}, "-for=10m", "-linger=5s")
	s.awaitEntry(1, guard.Started, "evicted")
	s.underPlugin("next", nil)
	s.untilWaiting("ledger", 1)
	fixture.Must(s, c.Delete(t.Context(), evicted))
	ended, next := s.awaitEntry(1, guard.Ended, "evicted"), s.awaitEntry(1, guard.Started, "next")
	s.expectNoOverlap()
	t.Logf("the command ended %s after SIGTERM, and the next one began %s later", formatDuration(ended.At-s.awaitEntry(1, guard.Signaled, "evicted").At), formatDuration(next.At-ended.At))
	if took := next.At - ended.At; took > 10*time.Second {
		t.Errorf("the next one began after %s", took)
	}
}

// The run subcommand stops a command whose hold is revoked.
func TestRun_Revoked(t *testing.T) {
	s := newNodeFixture(t)
	s.account()
	s.lock("ledger")
	revoked := s.underPlugin("revoked", []string{"--lease=5m"}, "-for=10m", "-linger=2s")
	s.awaitEntry(1, guard.Started, "revoked")
	s.underPlugin("next", nil)
	s.untilWaiting("ledger", 1)
	now := s.logTime()
	s.revoke("ledger")
	signaled, next := s.awaitEntry(1, guard.Signaled, "revoked"), s.awaitEntry(1, guard.Started, "next")
	t.Logf("the command got SIGTERM %s after the revocation, and the next one began %s later", formatDuration(signaled.At-now), formatDuration(next.At-signaled.At))
	s.wantExitCode(revoked, 79)
	s.expectNoOverlap()
}

// The pod's network is partitioned, and the command ignores SIGTERM.
func TestRun_PodPartitioned(t *testing.T) {
	s := newNodeFixture(t)
	s.account()
	s.lock("ledger")
	cut := s.underPlugin("cut", []string{"--lease=" + lease.String()}, "-for=10m", "-deaf")
	s.awaitEntry(1, guard.Started, "cut")
	s.underPlugin("next", nil)
	s.untilWaiting("ledger", 1)
	now := s.logTime()
	_, err := s.defaultNode.Shell(t.Context(), "nsenter --net=/proc/"+s.processes("cut")[0]+"/ns/net ip link set eth0 down")
	fixture.Must(s, err)
	s.wantExitCode(cut, 79)
	next := s.awaitEntry(1, guard.Started, "next")
	s.expectNoOverlap()
	t.Logf("with a lease of %s, the next holder started %s after the partition", lease, formatDuration(next.At-now))
	if took := next.At - now; took > 3*lease {
		t.Errorf("the next one began after %s", took)
	}
}

// underPlugin returns a pod that runs its workload under kubectl distlock run ledger. It takes separate flags for run
// and for the workload.
func (s *nodeFixture) underPlugin(name string, flags []string, work ...string) *corev1.Pod {
	s.Helper()
	command := append([]string{"kubectl-distlock", "run", "ledger"}, flags...)
	p := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.ns, Name: name},
		Spec:       s.pod(append(append(command, "--", "/work", "guard"), work...)...),
	}
	p.Spec.ServiceAccountName = "holder"
	fixture.Must(s, c.Create(s.Context(), p))
	return p
}

func (s *nodeFixture) wantExitCode(p *corev1.Pod, want int32) {
	s.Helper()
	p = fixture.Await(s, c, p, "ended", func(p *corev1.Pod) bool {
		return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
	})
	if got := p.Status.ContainerStatuses[0].State.Terminated; got.ExitCode != want {
		s.Errorf("%s ended with %d, want %d: %s", p.Name, got.ExitCode, want, got.Message)
	}
}
