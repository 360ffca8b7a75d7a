package supervisor

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Each process of this group starts the next one, and ends. If a look missed one, run would release the lock while the
// command still works.
func TestProcessGroup_RunsUntilLastProcessExits(t *testing.T) {
	t.Parallel()
	done := filepath.Join(t.TempDir(), "done")
	const next = `if [ $2 = 0 ]; then echo >"$1"; else sh -c "$0" "$0" "$1" $(($2 - 1)) & fi`
	cmd := exec.CommandContext(t.Context(), "sh", "-c", next, next, done, "100")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	fixture.Must(t, cmd.Start())
	looks := 0
	for GroupRuns(cmd.Process.Pid) {
		looks++
	}
	if _, err := os.Stat(done); err != nil {
		t.Errorf("look %d shows nothing: %v", looks, err)
	}
	_ = cmd.Wait()
}
