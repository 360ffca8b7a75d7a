package supervisor

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// stopScript starts a job's script as GitLab's runner does, and terminates it when it has written a process ID to the file pid and that process is
// running sleep. It returns the script's directory and that process.
func stopScript(t *testing.T, script string) (stop *JobStop, dir string, sleep processInfo) {
	t.Helper()
	cmd := exec.Command("sh", "-c", `trap 'exit 1' TERM; (eval "$0"); exit 0`, script)
	cmd.Dir = t.TempDir()
	fixture.Must(t, cmd.Start())
	fixture.Until(t, "sleep is running", func() bool {
		pid, _ := os.ReadFile(filepath.Join(cmd.Dir, "pid"))
		sleep = readProcess(strings.TrimSpace(string(pid)))
		return len(pid) > 0 && programOf(sleep.id().pid) == "sleep"
	})
	stop = PipelineJob{Mark: "TEST_JOB=" + strconv.Itoa(cmd.Process.Pid), Runner: cmd.Process.Pid, IsScript: true}.Terminate()
	t.Cleanup(func() {
		stop.Kill()
		_ = cmd.Wait() // it has failed
	})
	return stop, cmd.Dir, sleep
}

// A worker is left to its parent, here xargs, until the hold is lost.
func TestJobStop_TerminateWorkers(t *testing.T) {
	t.Parallel()
	stop, _, worker := stopScript(t, `trap '' TERM; echo 600 | xargs env --default-signal=TERM sh -c 'echo $$ >pid; exec sleep "$0"'; true`)
	stop.Advance()
	if stop.isExempt(worker, onlyRound) || worker.hasExited() {
		t.Fatal("the worker was signaled although its parent is running")
	}
	stop.TerminateWorkers()
	fixture.Until(t, "the worker has exited", worker.hasExited)
}

// The job's shell waits for a command that ignores SIGTERM, but can still run its trap before SIGKILL.
func TestJobStop_ResumeShells(t *testing.T) {
	t.Parallel()
	stop, dir, _ := stopScript(t, `trap 'touch trapped' TERM; (trap '' TERM; exec sleep 600) & echo $! >pid; wait`)
	hasTrapped := func() bool {
		_, err := os.Stat(filepath.Join(dir, "trapped"))
		return err == nil
	}
	if !stop.Advance() || hasTrapped() {
		t.Fatal("the shell has not waited for its command")
	}
	stop.ResumeShells()
	fixture.Until(t, "the trap has run", hasTrapped)
}
