package ci

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// hangingMake is a stand-in for make, in which a check of the background hangs.
const hangingMake = `#!/bin/sh
if [ "$1" = test-virtual ]; then
  echo "the output of the hung check"
  touch hanging
  exec sleep 600
fi
`

// A full run prints the output of the background checks only at its end. It also does so if it is killed before.
func TestRun_KilledRunPrintsBackgroundLog(t *testing.T) {
	script, err := os.ReadFile(filepath.Join(env.Root(t), ".ci", "run"))
	fixture.Must(t, err)
	root := t.TempDir()
	for file, content := range map[string]string{".ci/run": string(script), "hack/runtimes.sh": "", "programs/make": hangingMake} {
		fixture.Must(t, os.MkdirAll(filepath.Join(root, filepath.Dir(file)), 0o700))
		fixture.Must(t, os.WriteFile(filepath.Join(root, file), []byte(content), 0o700))
	}
	var output strings.Builder
	cmd := exec.CommandContext(t.Context(), "bash", filepath.Join(root, ".ci", "run"))
	cmd.Env = append(os.Environ(), "PATH="+filepath.Join(root, "programs")+":"+os.Getenv("PATH"))
	cmd.Stdout = &output
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	fixture.Must(t, cmd.Start())
	fixture.Until(t, "the check hangs", func() bool {
		_, err := os.Stat(filepath.Join(root, "hanging"))
		return err == nil
	})

	fixture.Must(t, cmd.Cancel())
	if err := cmd.Wait(); err == nil {
		t.Error("the killed run has succeeded")
	}
	if !strings.Contains(output.String(), "ci: make test-virtual\nthe output of the hung check") {
		t.Errorf("the run has printed:\n%s", output.String())
	}
}
