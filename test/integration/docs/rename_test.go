package docs

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/invariants"
)

// No two runs overlap while a lock is adopted, renamed and removed as the page describes.
func TestAdoptRenameRemove_NoOverlap(t *testing.T) {
	t.Parallel()
	awaitController(t)
	ns := namespace(t)
	invariants.Enforce(t, testEnv.Client(), ns)
	dir := t.TempDir()
	finish, log := filepath.Join(dir, "finish"), filepath.Join(dir, "log")
	// Each "kubectl wait" ends the one run that is in progress.
	work := fmt.Sprintf(`"echo start >>%[1]s; until rm %[2]s; do sleep 0.2; done; echo end >>%[1]s"`, log, finish)
	page := strings.NewReplacer(`"sleep 30"`, work, "$ kubectl wait", "$ touch "+finish+"; kubectl wait")
	followPage(t, ns, page.Replace(read(t, path(t, "docs/jobs/adopt-rename-remove.md"))))
	if got, want := read(t, log), strings.Repeat("start\nend\n", 4); got != want {
		t.Errorf("the runs have logged\n%swant\n%s", got, want)
	}
}
