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

// Disk is a folder in an enclosure that is on a disk, and not in memory.
const Disk = "/run/disk"

// enclosureEnv is a variable that gives the programs in an enclosure its name.
const enclosureEnv = "DISTLOCK_ENCLOSURE"

// Enclosed reports whether this program runs in an enclosure.
func Enclosed() bool { return os.Getenv(enclosureEnv) != "" }

// Enclose runs this program again, with the same arguments, in an enclosure: with
// processes, mounts and a network of its own, as on another machine. All of this ends when
// that program or this one ends, even if it is killed. A temporary folder is the disk of
// the enclosure. Its cgroups are named after the folder. Enclose also removes the cgroups
// of folders that are gone. Only root on Linux can call it.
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

// programs returns the folders with the programs that hack/containers.sh has unpacked, in
// the form of PATH.
func programs() (string, error) {
	root, err := assets.Root()
	if err != nil {
		return "", err
	}
	packages := filepath.Join(root, "bin", "containers")
	return strings.Join([]string{packages + "/usr/bin", packages + "/usr/sbin", packages + "/bin"}, ":"), nil
}
