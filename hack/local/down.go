package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// stopTimeout is how long a supervisor has to shut down gracefully.
const stopTimeout = time.Minute

// down stops the supervisor or the components that it orphaned, and removes the directory. It is idempotent.
func down(ctx context.Context, p stateDir) error {
	pid, err := p.supervisor()
	if err != nil {
		return err
	}
	if pid != 0 {
		if err := stop(ctx, p, pid); err != nil {
			return err
		}
	}
	if err := killOrphans(ctx, p); err != nil {
		return err
	}
	if err := p.remove(); err != nil {
		return err
	}
	if pid != 0 {
		fmt.Println("The control plane is stopped, and its data is removed.")
	}
	return nil
}

func stop(ctx context.Context, p stateDir, pid int) error {
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		return fmt.Errorf("stopping process %d: %w", pid, err)
	}
	gone := func(context.Context) (bool, error) {
		pid, err := p.supervisor()
		return pid == 0, err
	}
	err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, stopTimeout, true, gone)
	if wait.Interrupted(err) && ctx.Err() == nil {
		return syscall.Kill(pid, syscall.SIGKILL)
	}
	return err
}

// killOrphans kills the components orphaned by a killed supervisor, and removes their data. Process IDs can be reused, so it
// kills only processes whose arguments refer to this directory.
func killOrphans(ctx context.Context, p stateDir) error {
	out, err := exec.CommandContext(ctx, "ps", "-A", "-o", "pid=,command=").Output()
	if err != nil {
		return fmt.Errorf("looking for what was left behind: %w", err)
	}
	var errs []error
	for line := range strings.Lines(string(out)) {
		number, command, _ := strings.Cut(strings.TrimSpace(line), " ")
		pid, err := strconv.Atoi(number)
		if err != nil || !strings.Contains(command, p.clusterDir()+string(filepath.Separator)) || !isComponent(command) {
			continue
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); !errors.Is(err, syscall.ESRCH) {
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, os.RemoveAll(p.clusterDir()))...)
}

func isComponent(command string) bool {
	program, _, _ := strings.Cut(strings.TrimSpace(command), " ")
	switch filepath.Base(program) {
	case "etcd", "kube-apiserver", "kube-controller-manager", "manager":
		return true
	}
	return false
}

// status prints whether the control plane runs, and where its kubeconfig is.
func status(_ context.Context, p stateDir) error {
	pid, err := p.supervisor()
	if err != nil {
		return err
	}
	if pid == 0 {
		return errors.New("no control plane runs here")
	}
	fmt.Printf("running, KUBECONFIG=%s\n", p.kubeconfig())
	return nil
}
