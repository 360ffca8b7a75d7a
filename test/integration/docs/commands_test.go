package docs

import (
	"regexp"
	"strings"
	"testing"
)

// inlineCommand matches a command in a code span, and whether its sentence says that it is not tested.
var inlineCommand = regexp.MustCompile("`((?:kubectl|make|helm|git|export) [^`]+)`( \\(not tested\\))?")

// runElsewhere has the inline commands that another package runs, with the name of the test.
var runElsewhere = map[string]string{
	"make up":   "TestUp_IdempotentAndSurvivesKilledSupervisor",
	"make down": "TestDown_RunningControlPlane",
	"kubectl delete validatingadmissionpolicy distlock-check-pods": "TestScope_RunbookRepairsModifiedPolicy",
}

// runInlineCommands runs the commands in a page's text, in order, after replacing their placeholders.
func runInlineCommands(t *testing.T, ns, page string, placeholders *strings.Replacer) {
	t.Helper()
	for _, m := range inlineCommand.FindAllStringSubmatch(read(t, path(t, page)), -1) {
		command, markedUntested := m[1], m[2] != ""
		if test, elsewhere := runElsewhere[command]; elsewhere {
			output(t, "grep", "-rq", "--include=*_test.go", "^func "+test, path(t, "hack"), path(t, "test"))
		} else if !markedUntested {
			shell(t, ns, withPlugin(t, placeholders.Replace(command)))
		}
	}
}

// Each shell block on the pages that are read first or in an emergency names the test that runs it, or has none.
func TestPages_ShellBlocksAreMarked(t *testing.T) {
	marked := regexp.MustCompile(`^<!-- [a-z-]+: (run by [a-z0-9/]+|not tested) -->$`)
	for _, page := range []string{"README.md", quickstart, operations} {
		for _, previousLine := range matches(read(t, path(t, page)), "^(.*)\n *```sh$", "$1") {
			if !marked.MatchString(previousLine) {
				t.Errorf("%s: the shell block after %q has no comment that names its test", page, previousLine)
			}
		}
	}
}

// The commands in the runbook's text work on a lock that a Job is holding.
func TestRunbook_InlineCommands(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	ns := namespace(t, lock, cronJob, job("invoices"))
	awaitOutput(t, ns, holder, "invoices")
	runInlineCommands(t, ns, operations, strings.NewReplacer(
		"LOCK", "ledger",
		"NAME", "invoices",
		"kubectl edit", "KUBE_EDITOR=true kubectl edit",
		"doctor -A", "doctor -A || [ $? = 1 ]", // other tests have arranged problems
	))
}
