package process

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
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

// Stop reaches the whole process group.
func TestStop_WholeGroup(t *testing.T) {
	p := start(t, "sleep 600 & sleep 600; true")
	if !p.Stop(time.Minute) {
		t.Error("not in time")
	}
	fixture.Until(t, "the group has ended", func() bool { return syscall.Kill(-p.PID(), 0) != nil })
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

func start(t *testing.T, script string) *Process {
	t.Helper()
	p, err := Start(exec.Command("sh", "-c", script))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

// running reports whether a process is alive. A zombie counts as ended.
func running(pid int) bool {
	stat, err := exec.Command("ps", "-o", "stat=", "-p", strconv.Itoa(pid)).Output()
	return err == nil && !strings.HasPrefix(string(stat), "Z")
}
