package docs

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// inlineCommand matches a command in a code span.
var inlineCommand = regexp.MustCompile("`((?:kubectl|make|helm|git|export) [^`]+)`")

// deletePolicy would disturb the other tests. TestScope_RunbookRepairsModifiedPolicy runs it.
const deletePolicy = "kubectl delete validatingadmissionpolicy distlock-check-pods"

// runInlineCommands runs the commands in a page's text, in order, after replacing their placeholders.
func runInlineCommands(t *testing.T, ns, page string, placeholders *strings.Replacer) {
	t.Helper()
	for _, m := range inlineCommand.FindAllStringSubmatch(read(t, path(t, page)), -1) {
		if command := m[1]; command != deletePolicy {
			shell(t, ns, withPlugin(t, placeholders.Replace(command)))
		}
	}
}

// The commands in the runbook's text work on a lock that a Job is holding. Those that delete runs spare a healthy one.
func TestRunbook_InlineCommands(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	ns := namespace(t, lock, cronJob, job("invoices"))
	awaitOutput(t, ns, holder, "invoices")

	apply(t, ns, strings.Replace(lock, "ledger}", "polls}\nspec: {capacity: 2}", 1), strings.NewReplacer("invoices", "poll", "ledger", "polls").Replace(cronJob))
	uid := shell(t, ns, "kubectl get cronjob poll -o jsonpath='{.metadata.uid}'")
	run := strings.NewReplacer("ledger", "polls", "Skip", "Wait", `["true"]`, `[sleep, "3600"]`).Replace(scheduledRun(uid, time.Unix(0, 0)))
	apply(t, ns, run, strings.NewReplacer("poll-0", "broken", "Never,", "Never, priorityClassName: removed,").Replace(run))
	awaitOutput(t, ns, "kubectl get distlock polls -o jsonpath='{.status.holders[*].ref.name}' | wc -w", "2")
	apply(t, ns, strings.Replace(run, "poll-0", "waiting", 1))

	runInlineCommands(t, ns, operations, strings.NewReplacer(
		"LOCK cronjob/NAME", "polls cronjob/poll",
		"LOCK Job/NAME --same-spec", "polls Job/broken --same-spec",
		"LOCK", "ledger",
		"NAME", "invoices",
		"kubectl edit", "KUBE_EDITOR=true kubectl edit",
		"doctor -A", "doctor -A || [ $? = 1 ]", // other tests have arranged problems
	))
	awaitOutput(t, ns, "kubectl get jobs -o jsonpath='{.items[*].metadata.name}'", "invoices poll-0")
}
