package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// The up command runs its own executable as the supervisor. In a test, that is the test binary.
func TestMain(m *testing.M) {
	if os.Args[len(os.Args)-1] == "supervise" {
		main()
		return
	}
	suite.RunIfNoControlPlane(m)
	suite.Prepare()
	os.Exit(m.Run())
}

// The up command is repeatable, and down cleans up after a killed supervisor.
func TestUp_IdempotentAndSurvivesKilledSupervisor_Slow(t *testing.T) {
	t.Parallel()
	suite.NeedControlPlane(t)
	p := stateDir(filepath.Join(t.TempDir(), "local"))
	t.Cleanup(func() { _ = down(context.WithoutCancel(t.Context()), p) })
	fixture.Must(t, up(t.Context(), p))
	first := supervisorOf(t, p)
	fixture.Must(t, up(t.Context(), p))
	if again := supervisorOf(t, p); again != first {
		t.Errorf("a second up started another supervisor: %d, then %d", first, again)
	}
	if err := status(t.Context(), p); err != nil {
		t.Error(err)
	}

	fixture.Must(t, syscall.Kill(first, syscall.SIGKILL))
	err := fixture.Poll(t.Context(), func(context.Context) (bool, error) {
		pid, err := p.supervisor()
		return pid == 0, err
	})
	fixture.Must(t, err)
	if err := status(t.Context(), p); err == nil {
		t.Error("status reports a running control plane")
	}
	fixture.Must(t, down(t.Context(), p))
	wantNothingLeft(t, p)
	if err := down(t.Context(), p); err != nil {
		t.Errorf("a second down: %v", err)
	}
}

// With the programs, one export command is enough to hold a lock. The down command then stops the controller too.
func TestUp_WithController(t *testing.T) {
	suite.NeedControlPlane(t)
	*programs = t.TempDir()
	t.Cleanup(func() { *programs = "" })
	for _, program := range []string{env.BuildController(t), env.BuildPlugin(t)} {
		fixture.Must(t, os.Symlink(program, filepath.Join(*programs, filepath.Base(program))))
	}
	p := stateDir(filepath.Join(t.TempDir(), "it's local"))
	t.Cleanup(func() { _ = down(context.WithoutCancel(t.Context()), p) })
	fixture.Must(t, up(t.Context(), p))
	export, err := exportCommand(t.Context(), p)
	fixture.Must(t, err)
	script := export + "; kubectl-distlock create ledger; kubectl-distlock acquire ledger --wait 1m"
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput(); err != nil || !p.hasController() {
		t.Errorf("%s: %v: %s", script, err, out)
	}
	fixture.Must(t, down(t.Context(), p))
	wantNothingLeft(t, p)
}

// A failed up command shows the reason.
func TestUp_FailureShowsReason(t *testing.T) {
	t.Setenv("KUBEBUILDER_ASSETS", "/no/such/folder")
	p := stateDir(filepath.Join(t.TempDir(), "local"))
	if err := up(t.Context(), p); err == nil || !strings.Contains(err.Error(), "is not a directory") {
		t.Errorf("got error %v", err)
	}
	if err := down(t.Context(), p); err != nil {
		t.Error(err)
	}
}

// The down command removes only its own files.
func TestDown_KeepsForeignFiles(t *testing.T) {
	dir := t.TempDir()
	precious := filepath.Join(dir, "precious")
	fixture.Must(t, os.WriteFile(precious, nil, 0o600))
	fixture.Must(t, down(t.Context(), stateDir(dir)))
	if _, err := os.Stat(precious); err != nil {
		t.Error(err)
	}
}

func supervisorOf(t *testing.T, p stateDir) int {
	t.Helper()
	pid, err := p.supervisor()
	if err != nil || pid == 0 {
		t.Fatalf("supervisor %d, error %v", pid, err)
	}
	return pid
}

// wantNothingLeft checks that no files remain, and no processes whose arguments refer to the directory.
func wantNothingLeft(t *testing.T, p stateDir) {
	t.Helper()
	if _, err := os.Stat(string(p)); !os.IsNotExist(err) {
		t.Errorf("the directory still exists: error %v", err)
	}
	err := fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		out, err := exec.CommandContext(ctx, "ps", "-A", "-o", "command=").Output()
		return !strings.Contains(string(out), string(p)), err
	})
	if err != nil {
		t.Errorf("a process is still there: %v", err)
	}
}
