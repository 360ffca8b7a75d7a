package docs

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

// The commands print what the page shows. During the pause, a replica in the same namespace can still become the leader.
func TestPause_SparesLeader(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	commands := section(t, read(t, path(t, "docs/locks/pause.md")), "Pause and resume")
	staging := strings.Replace(lock, "ledger", "staging", 1)
	worker := firstManifest(t, env.ExpandedPage(t, leaderPage))
	ns := namespace(t, staging, worker)
	wantSession(t, ns, commands)
	shell(t, ns, withPlugin(t, samples(t, commands)[0].command))
	shell(t, ns, withPlugin(t, "kubectl distlock run worker --no-wait -- true"))
}

// The runbook's commands show a pause's reason and end the pause, so that the waiter gets the lock.
func TestPause_EndWithoutPlugin(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	ns := namespace(t, lock)
	shell(t, ns, withPlugin(t, "kubectl distlock pause ledger --id stuck --reason 'a statement is running'"))
	apply(t, ns, claim)
	out := shell(t, ns, env.Commands(t, "docs/operations/stuck-lock.md", "resume"))
	if !strings.Contains(out, "distlock-pause-ledger.stuck   a statement is running") {
		t.Errorf("the commands print:\n%s", out)
	}
	awaitOutput(t, ns, `kubectl get distlock ledger -o jsonpath='{.status.holders[*].ref.name}'`, "migration")
}
