package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// No controller is running, so every gated Job waits.
func TestRecipes_JobsAreGated(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(env.Root(t), "docs", "tasks", "recipes.md"))
	fixture.Must(t, err)
	manifests := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(manifests) == 0 {
		t.Fatal("the page has no recipes")
	}
	ns := testEnv.Namespace(t)
	for _, m := range manifests {
		shell(t, ns, "kubectl create -f - <<'EOF'\n"+m[1]+"EOF\n")
	}
	all := strings.Count(string(page), "\nkind: Job\n")
	waiting := shell(t, ns, `kubectl get jobs -l distlock.dev/gated -o jsonpath='{range .items[?(@.spec.suspend==true)]}{.metadata.name} {.metadata.ownerReferences[*].kind}{"\n"}{end}'`)
	// A CronJob of the recipes can be due during the test.
	if got := strings.Count(waiting, "\n") - strings.Count(waiting, " CronJob\n"); got != all {
		t.Errorf("%d of %d Jobs wait for their lock:\n%s", got, all, waiting)
	}
}
