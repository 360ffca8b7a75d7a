package node

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

//go:embed sandbox.sh
var sandboxScript string

// Disk is a disk-backed directory in the sandbox.
const Disk = "/run/disk"

// sandboxEnv is the environment variable with the sandbox's name.
const sandboxEnv = "DISTLOCK_SANDBOX"

// InSandbox reports whether this program runs in a sandbox.
func InSandbox() bool { return os.Getenv(sandboxEnv) != "" }

// RunInSandbox reruns this program in a sandbox: new PID, mount and network namespaces that end when either program
// exits or is killed. A temporary directory serves as its disk and names its cgroups. It also removes orphaned
// cgroups. It requires root on Linux.
//
// It returns the program's exit code. When ctx ends, the program is killed.
func RunInSandbox(ctx context.Context, dir string) (exitCode int, err error) {
	removeAbandonedCgroups(ctx)
	path, err := programs()
	if err != nil {
		return 0, err
	}
	//nolint:noctx // package process ends it
	cmd := exec.Command("unshare", append([]string{"--mount", "--pid", "--net", "--ipc", "--uts", "--mount-proc", "--kill-child",
		"sh", "-euc", sandboxScript, dir}, os.Args...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), sandboxEnv+"="+filepath.Base(dir), "PATH="+path+":"+os.Getenv("PATH"))
	child, err := process.Start(cmd)
	if err != nil {
		return 0, fmt.Errorf("starting a sandbox: %w", err)
	}
	defer context.AfterFunc(ctx, child.Kill)()
	return child.ExitCode(), removeCgroup(context.WithoutCancel(ctx), filepath.Base(dir))
}

// programs returns the directories that hack/containers.sh has unpacked, as a PATH.
func programs() (string, error) {
	root, err := assets.Root()
	if err != nil {
		return "", err
	}
	packages := filepath.Join(root, "bin", "containers")
	return strings.Join([]string{packages + "/usr/bin", packages + "/usr/sbin", packages + "/bin"}, ":"), nil
}
