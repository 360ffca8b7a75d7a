package process

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// parent is the environment variable that makes the test binary start a child, so that a test can kill the parent.
const parent = "DISTLOCK_TEST_PARENT"

func TestMain(m *testing.M) {
	if os.Getenv(parent) != "" {
		child, err := Start(exec.Command("sleep", "600"))
		if err != nil {
			panic(err)
		}
		fmt.Println(child.PID())
		<-child.Done()
		return
	}
	os.Exit(m.Run())
}

// A child dies when its parent is killed.
func TestProcess_DiesWithParent(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can")
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), parent+"=1")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	child, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait()
	fixture.Until(t, "the child has ended", func() bool { return !running(child) })
}

// Exit codes follow the shell's convention.
func TestProcess_ShellExitCodes(t *testing.T) {
	for script, want := range map[string]int{"exit 0": 0, "exit 3": 3, "kill -TERM $$": 143, "kill -KILL $$": 137} {
		p := start(t, script)
		if got := p.ExitCode(); got != want {
			t.Errorf("%s: got %d, want %d", script, got, want)
		}
		if !p.Exited() {
			t.Errorf("%s: has not exited", script)
		}
		if err := p.Signal(syscall.SIGTERM); err != nil {
			t.Errorf("%s: a signal afterwards: %v", script, err)
		}
	}
}

// A request to terminate signals only the child, and not its descendants.
func TestProcess_TerminatesOnlyChild(t *testing.T) {
	dir := t.TempDir()
	inner := filepath.Join(dir, "inner")
	script := "trap ': > " + dir + "/asked' TERM; while :; do : > " + dir + "/turn; sleep 0.02; done"
	if err := os.WriteFile(inner, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	p := start(t, "trap 'exit 5' TERM; sh "+inner+" & wait")
	turns := func() { // when this returns, the child's child has handled every earlier signal
		for range 2 {
			_ = os.Remove(filepath.Join(dir, "turn"))
			fixture.Until(t, "the child is ready", func() bool { return exists(filepath.Join(dir, "turn")) })
		}
	}
	turns()
	if err := p.Terminate(); err != nil {
		t.Fatal(err)
	}
	if got := p.ExitCode(); got != 5 {
		t.Errorf("exit code %d, want that of its trap", got)
	}
	turns()
	if exists(filepath.Join(dir, "asked")) {
		t.Error("its child was signaled too")
	}
}

// Stop reaches the whole process group.
func TestStop_WholeGroup(t *testing.T) {
	p := start(t, "sleep 600 & sleep 600; true")
	if !p.Stop(time.Minute) {
		t.Error("not in time")
	}
	fixture.Until(t, "the group has ended", func() bool { return syscall.Kill(-p.PID(), 0) != nil })
}

// Stop kills a process that ignores SIGTERM.
func TestStop_SIGTERMIgnored(t *testing.T) {
	trapped := filepath.Join(t.TempDir(), "trapped")
	p := start(t, "trap '' TERM; : > "+trapped+"; while :; do sleep 1; done")
	fixture.Until(t, "the child is ready", func() bool { return exists(trapped) })
	if p.Stop(50 * time.Millisecond) {
		t.Error("ended by SIGTERM")
	}
	if got := p.ExitCode(); got != 137 {
		t.Errorf("exit code %d, want 137", got)
	}
}

// Stop ends a suspended child.
func TestStop_SuspendedChild(t *testing.T) {
	p := start(t, "sleep 600")
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if !p.Stop(time.Minute) {
		t.Error("not in time")
	}
}

// A missing program is an error.
func TestProcess_MissingProgram(t *testing.T) {
	if _, err := Start(exec.Command("/no/such/program")); err == nil {
		t.Error("no error")
	}
}

func start(t *testing.T, script string) *Process {
	t.Helper()
	p, err := Start(exec.Command("sh", "-c", script))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// running reports whether a process is alive. A zombie counts as ended.
func running(pid int) bool {
	stat, err := exec.Command("ps", "-o", "stat=", "-p", strconv.Itoa(pid)).Output()
	return err == nil && !strings.HasPrefix(string(stat), "Z")
}
