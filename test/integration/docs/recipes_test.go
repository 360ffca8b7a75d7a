package docs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

// No controller is running, so every gated Job waits.
func TestRecipes_JobsAreGated(t *testing.T) {
	page := env.ExpandedPage(t, "docs/jobs/recipes.md")
	manifests := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(page, -1)
	if len(manifests) == 0 {
		t.Fatal("the page has no recipes")
	}
	ns := testEnv.Namespace(t)
	for _, m := range manifests {
		shell(t, ns, "kubectl create -f - <<'EOF'\n"+m[1]+"EOF\n")
	}
	all := strings.Count(page, "\nkind: Job\n")
	waiting := shell(t, ns, `kubectl get jobs -l distlock.dev/gated -o jsonpath='{range .items[?(@.spec.suspend==true)]}{.metadata.name} {.metadata.ownerReferences[*].kind}{"\n"}{end}'`)
	// A CronJob of the recipes can be due during the test.
	if got := strings.Count(waiting, "\n") - strings.Count(waiting, " CronJob\n"); got != all {
		t.Errorf("%d of %d Jobs wait for their lock:\n%s", got, all, waiting)
	}
}
