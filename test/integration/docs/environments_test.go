package docs

import (
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const environmentsPage = "docs/scripts/environments.md"

// The documented fix passes a queued deploy, which keeps waiting afterwards.
func TestEnvironments_IncidentGoesFirst(t *testing.T) {
	t.Parallel()
	t.Run("terminal", func(t *testing.T) { goFirstInIncident(t, "") })
	t.Run("pipeline", func(t *testing.T) {
		goFirstInIncident(t, "export GITHUB_ACTIONS=true GITHUB_ACTOR=anna GITHUB_JOB=fix\n")
	})
}

func goFirstInIncident(t *testing.T, setUp string) {
	t.Helper()
	testEnv.RunController(t)
	ns := namespace(t)
	in := fixture.In(t, testEnv.Client(), ns)
	in.CreateLock("staging")
	in.CreateClaim("running", "staging")
	in.AwaitClaim("running", v1alpha1.ReasonGranted)
	in.CreateClaim("queued", "staging")
	in.AwaitClaim("queued", v1alpha1.ReasonWaiting)

	dir := t.TempDir()
	commands := setUp + env.Commands(t, environmentsPage, "incident")
	script := withPlugin(t, strings.NewReplacer("./deploy.sh", "echo fixed >log", "acquire", "acquire --wait=2m").Replace(commands))
	var incident sync.WaitGroup
	t.Cleanup(incident.Wait)
	incident.Go(func() {
		if out, err := testEnv.TryShell(t.Context(), t, dir, ns, script); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	in.AwaitLock("staging", "with two waiters", func(l *v1alpha1.DistLock) bool { return l.Status.Waiting == 2 })
	shell(t, ns, "kubectl delete lockclaim running")
	awaitOutput(t, ns, "cat "+filepath.Join(dir, "log"), "fixed")
	incident.Wait()
	in.AwaitClaim("queued", v1alpha1.ReasonWaiting)
}
