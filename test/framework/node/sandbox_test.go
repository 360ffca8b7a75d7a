package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

// startSandboxEnv is the variable that makes this program start a sandbox, for the test that kills it.
const startSandboxEnv = "DISTLOCK_TEST_START_SANDBOX"

// orphan is the command line of an orphaned process, and litter is the file that it writes.
const (
	orphan       = "DISTLOCK_TEST_ORPHAN"
	leftoverFile = "/var/lib/distlock-test-litter"
)

func TestMain(m *testing.M) {
	switch {
	case InSandbox():
		os.Exit(modifyHost())
	case os.Getenv(startSandboxEnv) != "":
		dir, err := temporary.New("distlock-test-")
		if err == nil {
			_, err = RunInSandbox(context.Background(), dir.Path)
		}
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// modifyHost modifies the host as a node does. It exits with code 3, unless it is killed.
func modifyHost() int {
	own := os.Getenv(sandboxEnv)
	for _, err := range []error{
		os.WriteFile(leftoverFile, nil, 0o600),
		os.WriteFile("/proc/sys/kernel/panic", []byte("77"), 0),
		createCgroup(own + "/node/pod"),
		exec.Command("sh", "-c", "ip link add mess type bridge; for c in /sys/fs/cgroup/*/"+own+"/node/pod; do echo $$ >$c/cgroup.procs; done; "+
			"for i in $(seq 50); do setsid sh -c '"+orphan+"=1; while :; do sleep 1; done' & done").Run(),
	} {
		if err != nil {
			fmt.Println(err)
			return 1
		}
	}
	if os.Getenv(startSandboxEnv) != "" {
		fmt.Println(own)
		select {}
	}
	return 3
}

// A sandbox leaves nothing behind.
func TestSandbox_CleansUp(t *testing.T) {
	needRoot(t)
	dir, err := temporary.New("distlock-test-")
	fixture.Must(t, err)
	code, err := RunInSandbox(t.Context(), dir.Path)
	err = errors.Join(err, dir.Remove())
	if code != 3 || err != nil {
		t.Errorf("exit code %d and error %v, want 3 and none", code, err)
	}
	if left := leftovers(filepath.Base(dir.Path)); left != nil {
		t.Errorf("left behind: %q", left)
	}
}

// An abandoned sandbox leaves nothing behind.
func TestSandbox_CleansUpWhenAbandoned(t *testing.T) {
	needRoot(t)
	t.Setenv(startSandboxEnv, "1") // with this, it would never end
	dir, err := temporary.New("distlock-test-")
	fixture.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, err := RunInSandbox(ctx, dir.Path)
		ended <- err
	}()
	busy := func(context.Context) (bool, error) {
		processes, err := filepath.Glob(cgroups + "/*/" + filepath.Base(dir.Path) + "/node/pod/cgroup.procs")
		for _, path := range processes {
			if content, _ := os.ReadFile(path); len(content) > 0 {
				return true, nil
			}
		}
		return false, err
	}
	fixture.Must(t, fixture.Poll(t.Context(), busy))
	cancel()
	if err := errors.Join(<-ended, dir.Remove()); err != nil {
		t.Error(err)
	}
	if left := leftovers(filepath.Base(dir.Path)); left != nil {
		t.Errorf("left behind: %q", left)
	}
}

// The next sandbox removes what a killed one left behind.
func TestSandbox_CleansUpKilledPredecessor(t *testing.T) {
	needRoot(t)
	killed := exec.CommandContext(t.Context(), os.Args[0])
	killed.Env = append(os.Environ(), startSandboxEnv+"=1")
	out, err := killed.StdoutPipe()
	fixture.Must(t, err)
	fixture.Must(t, killed.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	name := strings.TrimSpace(line)
	if err != nil || !strings.HasPrefix(name, "distlock-test-") {
		t.Fatalf("got %q: %v", line, err)
	}
	fixture.Must(t, killed.Process.Kill())
	_ = killed.Wait()
	TestSandbox_CleansUp(t)
	err = fixture.Poll(t.Context(), func(context.Context) (bool, error) {
		return len(leftovers(name)) == 0, nil // the kernel takes some time
	})
	if err != nil {
		t.Errorf("left behind: %q", leftovers(name))
	}
}

// leftovers returns what a sandbox has left behind.
func leftovers(name string) []string {
	var found []string
	for _, pattern := range []string{leftoverFile, filepath.Join(os.TempDir(), name), cgroups + "/" + name, cgroups + "/*/" + name, "/sys/class/net/mess"} {
		paths, _ := filepath.Glob(pattern)
		found = append(found, paths...)
	}
	if setting, _ := os.ReadFile("/proc/sys/kernel/panic"); strings.TrimSpace(string(setting)) == "77" {
		found = append(found, "a setting")
	}
	processes, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range processes {
		if line, err := os.ReadFile(path); !errors.Is(err, fs.ErrNotExist) && strings.Contains(string(line), "sh\x00-c\x00"+orphan) {
			found = append(found, path)
		}
	}
	return found
}

func needRoot(t *testing.T) {
	t.Helper()
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		t.Skip("only root on Linux can")
	}
}
