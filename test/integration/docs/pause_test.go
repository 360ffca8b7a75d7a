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
	commands := section(t, read(t, path(t, "docs/tasks/pause.md")), "Pause and resume")
	staging := strings.Replace(lock, "ledger", "staging", 1)
	worker := firstManifest(t, env.ExpandedPage(t, leaderPage))
	ns := namespace(t, staging, worker)
	wantSession(t, ns, commands)
	shell(t, ns, withPlugin(t, samples(t, commands)[0].command))
	shell(t, ns, withPlugin(t, "kubectl distlock run worker --no-wait -- true"))
}
