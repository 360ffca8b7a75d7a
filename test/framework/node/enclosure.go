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

//go:embed enclosure.sh
var enclosure string

// Disk is a disk-backed directory in the enclosure.
const Disk = "/run/disk"

// enclosureEnv is the environment variable with the enclosure's name.
const enclosureEnv = "DISTLOCK_ENCLOSURE"

// Enclosed reports whether this program runs in an enclosure.
func Enclosed() bool { return os.Getenv(enclosureEnv) != "" }

// Enclose reruns this program in an enclosure: new PID, mount and network namespaces that end when either program
// exits or is killed. A temporary directory serves as its disk and names its cgroups. Enclose also removes orphaned
// cgroups. It requires root on Linux.
//
// It returns the program's exit code. When ctx ends, the program is killed.
func Enclose(ctx context.Context, folder string) (exitCode int, err error) {
	removeAbandonedCgroups(ctx)
	path, err := programs()
	if err != nil {
		return 0, err
	}
	//nolint:noctx // package process ends it
	cmd := exec.Command("unshare", append([]string{"--mount", "--pid", "--net", "--ipc", "--uts", "--mount-proc", "--kill-child",
		"sh", "-euc", enclosure, folder}, os.Args...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), enclosureEnv+"="+filepath.Base(folder), "PATH="+path+":"+os.Getenv("PATH"))
	child, err := process.Start(cmd)
	if err != nil {
		return 0, fmt.Errorf("starting an enclosure: %w", err)
	}
	defer context.AfterFunc(ctx, child.Kill)()
	return child.ExitCode(), removeCgroup(context.WithoutCancel(ctx), filepath.Base(folder))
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
