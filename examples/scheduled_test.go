package examples

// A scheduled task here is an example or a snippet of the manual whose work must happen. Its work is to print one line,
// so a test counts the lines, blocks the work with a full pipe, and makes it fail with an output that is read-only.

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// scheduledTask is a task with its lock, in a namespace of its own.
type scheduledTask struct {
	*testing.T
	fixture.Workspace
	namespace, lock string
	script          func(*testing.T) string // of one attempt
	output          *os.File
}

// nightlyTime schedules the Go example, which has the real clock, for the start of the tests.
var nightlyTime = time.Since(time.Now().Truncate(24 * time.Hour)).Truncate(time.Second)

// scheduledScripts has the script of each task, by the name of its lock and its language.
var scheduledScripts = map[string]func(*testing.T) string{
	"nightly/go":      func(*testing.T) string { return fmt.Sprint("nightly -at ", nightlyTime) },
	"invoices/python": func(t *testing.T) string { return pythonTask(t, "2027-03-01T23:00:00") },
	"invoices/shell": func(t *testing.T) string {
		command := regexp.MustCompile(`kubectl distlock (run invoices .*)`).FindStringSubmatch(readFile(t, "../docs/services/scheduler.md"))
		return "kubectl-distlock " + command[1]
	},
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	fixture.Must(t, err)
	return string(text)
}

// pythonTask returns a script that starts an agent, and runs the scheduler page's snippet at a time in UTC.
func pythonTask(t *testing.T, now string) string {
	t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		suite.MissingTool(t, "python3", "add it to PATH")
	}
	client, err := filepath.Abs("../clients/python")
	fixture.Must(t, err)
	ports, err := cluster.FreePorts(t.Context(), 1)
	fixture.Must(t, err)
	return fmt.Sprintf(`export PYTHONPATH=%q DISTLOCK_AGENT=127.0.0.1:%d %q
kubectl-distlock agent --port %[2]d >&2 &
trap "kill $!; wait" EXIT
until kubectl-distlock agent --port %[2]d --check 2>/dev/null; do kill -0 $! || exit 1; sleep 0.1; done
python3 -B - <<'EOF'
import datetime as real, distlock, os
from datetime import timedelta, timezone
class datetime(real.datetime):
    @classmethod
    def now(cls, zone):
        return real.datetime.fromisoformat("%[4]s+00:00").astimezone(zone)
def send_invoices(token):
    os.write(1, b"sending invoices at %[4]s\n")
%[5]sEOF
`, client, ports[0], agentSecret, now, firstBlock(t, "scheduler.md", "python"))
}

func newScheduledTask(t *testing.T, name string) *scheduledTask {
	t.Helper()
	s := &scheduledTask{T: t, lock: filepath.Dir(name), script: scheduledScripts[name]}
	s.namespace = testEnv.Namespace(t)
	s.Workspace = fixture.In(t, testEnv.Client(), s.namespace)
	if s.lock == "nightly" {
		kubectlIn(t, s.namespace, "apply", "-f", "nightly/lock.yaml")
	} else {
		s.CreateLock(s.lock, fixture.Spec(v1alpha1.DistLockSpec{Remember: 100}))
	}
	var err error
	s.output, err = os.OpenFile(filepath.Join(t.TempDir(), "output"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, s.output.Close()) })
	return s
}

func forEachScheduledTask(t *testing.T, test func(*scheduledTask)) {
	t.Parallel()
	for name := range scheduledScripts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newScheduledTask(t, name))
		})
	}
}

// attempt returns a command whose processes are killed together when it is canceled.
func (s *scheduledTask) attempt(output *os.File) *exec.Cmd {
	cmd := in(s.T, s.namespace, "sh", "-c", s.script(s.T))
	cmd.Stdout = output
	cmd.Stderr = s.Output()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

func (s *scheduledTask) setLease(seconds int) {
	kubectlIn(s.T, s.namespace, "patch", "distlock", s.lock, "--type=merge", "-p", fmt.Sprintf(`{"spec":{"leaseDurationSeconds":%d}}`, seconds))
}

// expectDoneOnce checks that the work was done and recorded once.
func (s *scheduledTask) expectDoneOnce() {
	s.Helper()
	work := readFile(s.T, s.output.Name())
	records := strings.Fields(kubectlIn(s.T, s.namespace, "get", "distlock", s.lock, "-o", "jsonpath={.status.done[*]}"))
	if strings.Count(work, "\n") != 1 || len(records) != 1 {
		s.Errorf("the work printed %q, and the lock records %q", work, records)
	}
}

// Of two simultaneous attempts and a late one, one does the work, and all succeed.
func TestScheduledTask_SeveralServers(t *testing.T) {
	forEachScheduledTask(t, func(s *scheduledTask) {
		var servers sync.WaitGroup
		for range 2 {
			cmd := s.attempt(s.output)
			servers.Go(func() {
				if err := cmd.Run(); err != nil {
					s.Error(err)
				}
			})
		}
		servers.Wait()
		fixture.Must(s, s.attempt(s.output).Run())
		s.expectDoneOnce()
	})
}

// An attempt whose work fails exits with an error, and an immediate retry does the work.
func TestScheduledTask_RetryAfterError(t *testing.T) {
	forEachScheduledTask(t, func(s *scheduledTask) {
		readOnly, err := os.Open(s.output.Name())
		fixture.Must(s, err)
		defer readOnly.Close()
		if s.attempt(readOnly).Run() == nil {
			s.Error("the failed attempt has succeeded")
		}
		fixture.Must(s, s.attempt(s.output).Run())
		s.expectDoneOnce()
	})
}

// A retry that finds the lease of a crashed attempt waits for its end, and does the work.
func TestScheduledTask_RetryAfterCrash(t *testing.T) {
	forEachScheduledTask(t, func(s *scheduledTask) {
		s.setLease(4)
		crashed := s.attempt(fullPipe(s.T))
		fixture.Must(s, crashed.Start())
		s.AwaitLock(s.lock, "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
		s.setLease(60)
		fixture.Must(s, crashed.Cancel())
		_ = crashed.Wait()
		fixture.Must(s, s.attempt(s.output).Run())
		s.expectDoneOnce()
	})
}

// fullPipe returns a file on which every write blocks.
func fullPipe(t *testing.T) *os.File {
	t.Helper()
	unread, pipe, err := os.Pipe()
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, errors.Join(unread.Close(), pipe.Close())) })
	descriptor := int(pipe.Fd())
	fixture.Must(t, syscall.SetNonblock(descriptor, true))
	for err == nil {
		_, err = syscall.Write(descriptor, []byte{0})
	}
	fixture.Must(t, syscall.SetNonblock(descriptor, false))
	return pipe
}

// In a Job that holds the same lock, the task fails and says why, so the Job's own run-once work is not recorded.
func TestScheduledTask_InJobWithSameLock(t *testing.T) {
	forEachScheduledTask(t, func(s *scheduledTask) {
		dir := s.TempDir()
		script, log, kubeconfig := filepath.Join(dir, "script"), filepath.Join(dir, "log"), filepath.Join(dir, "kubeconfig")
		fixture.Must(s, os.WriteFile(script, []byte(s.script(s.T)), 0o600))
		fixture.Must(s, testEnv.KubeconfigIn(s.namespace, kubeconfig))
		job := fixture.Job(s.namespace, "batch", s.lock, "sh", "-c", fmt.Sprintf("sh %q >>%q 2>%q", script, s.output.Name(), log))
		job.Annotations[v1alpha1.OnceAnnotation] = "batch"
		job.Spec.BackoffLimit = new(int32(0))
		job.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "KUBECONFIG", Value: kubeconfig}, {Name: "POD_NAMESPACE", Value: s.namespace}}
		s.CreateJob(job)

		job = s.AwaitJob("batch", "finished", fixture.Finished)
		released := s.AwaitLock(s.lock, "free", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 0 })
		if !fixture.HasCondition(job, batchv1.JobFailed) || len(released.Status.Done) > 0 {
			s.Errorf("the Job has the conditions %v, and the lock records %q", job.Status.Conditions, released.Status.Done)
		}
		if said := readFile(s.T, log); !strings.Contains(said, "the caller already holds") {
			s.Errorf("the task logged %q", said)
		}
	})
}

// In the Python snippet, a retry after midnight does not replace the next run, which a server with a slow clock does.
func TestScheduledTask_PythonRetryAfterMidnight(t *testing.T) {
	t.Parallel()
	s := newScheduledTask(t, "invoices/python")
	for _, now := range []string{"2027-03-02T00:30:00", "2027-03-02T22:59:30", "2027-03-03T00:30:00"} {
		s.script = func(t *testing.T) string { return pythonTask(t, now) }
		fixture.Must(t, s.attempt(s.output).Run())
	}
	want := "sending invoices at 2027-03-02T00:30:00\nsending invoices at 2027-03-02T22:59:30\n"
	if got := readFile(t, s.output.Name()); got != want {
		t.Errorf("the work printed %q, want %q", got, want)
	}
}
