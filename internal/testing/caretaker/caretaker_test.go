package caretaker

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// owner is the variable that turns the test binary into a parent process with a directory.
const owner = "DISTLOCK_TEST_OWNER"

// started is a script that starts shells that ignore SIGTERM. Each has a child, and its own process group, session and
// environment.
const started = `trap '' TERM HUP INT
sh -c 'echo $$; sleep 1000' &
setsid sh -c 'echo $$; sleep 1000' &
timeout 1000 sh -c 'echo $$; sleep 1000' &
wait`

func TestMain(m *testing.M) {
	if dir := os.Getenv(owner); dir != "" {
		if err := own(dir); err != nil {
			panic(err)
		}
		return
	}
	os.Exit(m.Run())
}

func own(dir string) error {
	if err := Remove(dir); err != nil {
		return err
	}
	for _, environment := range [][]string{nil, {"PATH=" + os.Getenv("PATH"), Mark()}} {
		cmd := exec.Command("sh", "-c", started)
		cmd.Env, cmd.Stdout = environment, os.Stdout
		if err := cmd.Start(); err != nil {
			return err
		}
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM) // this also works if they are ignored, as in the background of a shell
	<-signals
	return nil
}

// No descendant or directory remains, however the process exits.
func TestCaretaker_CleansUpAfterAnyExit(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("SKIPPED: only Linux shows the environment of processes")
	}
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "a folder")
			if err := os.Mkdir(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			cmd := exec.CommandContext(t.Context(), os.Args[0])
			cmd.Env = append(os.Environ(), owner+"="+dir)
			out, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			var left []string
			for lines := bufio.NewScanner(out); len(left) < 6 && lines.Scan(); {
				left = append(left, lines.Text())
			}
			if err := cmd.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}
			_ = cmd.Wait()
			untilGone(t, dir, left)
		})
	}
}

func untilGone(t *testing.T, dir string, processes []string) {
	t.Helper()
	var there string
	err := fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		out, _ := exec.CommandContext(ctx, "ps", "-o", "pid=,stat=,args=", "-p", strings.Join(processes, ",")).Output()
		_, err := os.Stat(dir)
		there = fmt.Sprintf("processes:\n%sfolder: error %v", out, err)
		return len(out) == 0 && os.IsNotExist(err), nil
	})
	if err != nil || len(processes) != 6 {
		t.Errorf("of %d processes and a directory, these remain: %s", len(processes), there)
	}
}
