package linearizability

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/process"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

// runWithOwnMounts reruns this program in a mount namespace. Its files are in a directory that this process can
// remove.
func runWithOwnMounts(m *testing.M) int {
	dir, err := temporary.New("distlock-faults-")
	if err != nil {
		panic(err)
	}
	defer func() { _ = dir.Remove() }()
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), ownMounts+"=yes", "TMPDIR="+dir.Path)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	again, err := process.Start(cmd)
	if err != nil { // this may be a container
		return m.Run()
	}
	return again.ExitCode()
}

// smallDisk mounts a small file system on dir, and returns dir. It returns "" if this process may not mount.
func smallDisk(dir string) (string, error) {
	if os.Getenv(ownMounts) == "" {
		return "", nil
	}
	return dir, errors.Join(os.MkdirAll(dir, 0o700), syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=512m"))
}

func unmount(dir string) { _ = syscall.Unmount(dir, syscall.MNT_DETACH) }
