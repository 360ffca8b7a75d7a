package docs

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// The Go code in the README is the same as in an Example, so it compiles.
func TestREADME_GoCodeMatchesExample(t *testing.T) {
	examples := strings.ReplaceAll(read(t, path(t, "lock/example_test.go")), "\n\t\t", "\n")
	examples = regexp.MustCompile(` //nolint:.*`).ReplaceAllString(examples, "")
	blocks := regexp.MustCompile("(?s)\n```go\n(.*?)\n```").FindAllStringSubmatch(read(t, path(t, "README.md")), -1)
	if len(blocks) == 0 {
		t.Fatal("there is none")
	}
	for _, b := range blocks {
		if !strings.Contains(examples, "\n"+b[1]+"\n") {
			t.Errorf("no Example of package lock has\n%s", b[1])
		}
	}
}

// The steps for an existing CronJob can be applied while a run of the README's example holds the lock, and the next run is recorded.
func TestREADME_OnceAddedWhileHeld(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	readme := read(t, path(t, "README.md"))
	finish := t.TempDir() + "/finish"
	anHourAgo := time.Now().UTC().Add(-time.Hour)
	first := strings.NewReplacer(
		`"* * * * *"`, anHourAgo.Format(`"4 15 * * *"`)+"\n  timeZone: Etc/UTC",
		`[sleep, "15"]`, `[sh, -c, "until test -e `+finish+`; do sleep 0.2; done"]`,
	).Replace(firstManifest(t, readme))
	ns := namespace(t, first)
	shell(t, ns, "kubectl create job running --from=cronjob/invoices")
	awaitOutput(t, ns, "kubectl get job running -o jsonpath={.status.ready}", "1")

	page := firstManifest(t, read(t, path(t, runOncePage)))
	setting := matches(page, `remember: \d+`, "$0")[0]
	annotations := "annotations:\n    distlock.dev/lock: ledger\n    " + matches(page, `distlock.dev/once: \w+`, "$0")[0]
	second := strings.Replace(first, "\n---", "\nspec: {"+setting+"}\n---", 1)
	second = regexp.MustCompile(`annotations:\n.*`).ReplaceAllLiteralString(second, annotations)
	shell(t, ns, "kubectl apply -f - <<'EOF'\n"+second+"\nEOF\n")

	beforeLastRun := anHourAgo.Add(-time.Hour).Format(time.RFC3339)
	shell(t, ns, `kubectl patch cronjob invoices --subresource=status -p '{"status": {"lastScheduleTime": "`+beforeLastRun+`"}}'`)
	shell(t, ns, "touch "+finish)
	awaitOutput(t, ns, "kubectl get distlock ledger -o jsonpath='{.status.done[*]}' | cut -d@ -f1", "invoices")
}
