package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
)

// up starts the supervisor, and relays its progress from a pipe. It fails if the pipe closes before the supervisor is
// ready.
func up(ctx context.Context, p stateDir) error {
	pid, err := p.supervisor()
	if err != nil {
		return err
	}
	state := "is up"
	if pid == 0 {
		err = launch(ctx, p)
	} else {
		state = "was up already, and is as it was left (`make down` first for a new one)"
	}
	if err != nil {
		return err
	}
	export, err := exportCommand(ctx, p)
	if err != nil {
		return err
	}
	fmt.Printf("The control plane %s. To use it:\n\n  %s\n", state, export)
	if p.hasController() {
		fmt.Printf("\nThe controller is running, and logs to %s.\n", filepath.Join(p.clusterDir(), "logs"))
	} else {
		fmt.Printf("\nStart the controller before you create Jobs or LockClaims:\n\n  KUBECONFIG=%s CGO_ENABLED=0 go run %s . --leader-elect --health-probe-bind-address=0   # Ctrl-C before `make down`\n", p.controllerKubeconfig(), assets.GoFlags)
	}
	fmt.Print("\nPods run as processes of yours, by their `command`; one without a command runs until it is deleted.\n")
	return nil
}

// exportCommand returns the shell command that selects the cluster, the plugin and, if none is installed, kubectl.
func exportCommand(ctx context.Context, p stateDir) (string, error) {
	quote := func(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
	var path string
	if *programs != "" {
		dir, err := filepath.Abs(*programs)
		if err != nil {
			return "", err
		}
		path = dir + ":"
	}
	if _, err := exec.LookPath("kubectl"); err != nil {
		if dir, err := assets.Find(ctx); err == nil {
			path += dir + ":"
		}
	}
	command := "export KUBECONFIG=" + quote(p.kubeconfig())
	if path != "" {
		command += " PATH=" + quote(path) + `"$PATH"`
	}
	return command, nil
}

func launch(ctx context.Context, p stateDir) error {
	if err := os.MkdirAll(string(p), 0o700); err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(p.logFile(), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	steps, said, err := os.Pipe()
	if err != nil {
		return err
	}
	defer func() { _ = steps.Close() }()
	cmd := exec.CommandContext(context.WithoutCancel(ctx), self, "-dir", string(p), "-programs", *programs, "supervise")
	cmd.Stdout = said
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // survive the closing of this terminal
	if err := errors.Join(cmd.Start(), said.Close()); err != nil {
		return err
	}
	ready := make(chan bool, 1)
	go func() { ready <- follow(steps, os.Stderr) }()
	select {
	case ok := <-ready:
		if ok {
			return nil
		}
		_ = cmd.Wait()
		content, _ := os.ReadFile(p.logFile())
		return fmt.Errorf("the control plane did not start; %s says:\n%s", p.logFile(), content)
	case <-ctx.Done():
		_ = cmd.Process.Signal(syscall.SIGTERM)
		return errors.Join(errors.New("interrupted"), cmd.Wait())
	}
}

// readyLine is the last line that a supervisor writes.
const readyLine = "ready"

// follow copies lines until the ready line or the end of the input.
func follow(from io.Reader, to io.Writer) (ready bool) {
	var line strings.Builder
	one := make([]byte, 1)
	for {
		if _, err := from.Read(one); err != nil {
			return false
		}
		if one[0] != '\n' {
			line.WriteByte(one[0])
			continue
		}
		if line.String() == readyLine {
			return true
		}
		_, _ = fmt.Fprintln(to, line.String())
		line.Reset()
	}
}

// supervise runs the control plane until it is signaled or a component exits.
func supervise(ctx context.Context, p stateDir) error {
	lock, err := p.lock()
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if err := killOrphans(ctx, p); err != nil {
		return err
	}
	tree, err := assets.Root()
	if err != nil {
		return err
	}
	c, err := cluster.Start(ctx, cluster.Options{Dir: p.clusterDir(), Log: os.Stdout, TypeChecks: true})
	if err != nil {
		return err
	}
	defer func() { _ = c.Stop() }()
	fmt.Println("installing CRDs, RBAC and policies")
	if err := c.Install(ctx, tree); err != nil {
		return err
	}
	if _, err := c.ServiceAccountKubeconfig(ctx, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount); err != nil {
		return err
	}
	if *programs != "" {
		stop, err := startController(ctx, c, p)
		if err != nil {
			return err
		}
		defer stop()
	}
	fmt.Println(readyLine)
	if err := os.Stdout.Close(); err != nil {
		return err
	}
	return c.Wait(ctx)
}
