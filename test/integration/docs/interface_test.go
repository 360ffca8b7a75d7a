package docs

import (
	"flag"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/clock"

	"github.com/distlock-dev/distlock/controllers"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const golden = "testdata/interface.golden"

var update = flag.Bool("update", false, "add new flags, exit codes, metrics and reasons to "+golden)

// Scripts, dashboards and alerts depend on each line of the golden file, so -update only adds lines.
func TestInterface_NamesAreStable(t *testing.T) {
	t.Parallel()
	plugin := env.BuildPlugin(t)
	global := output(t, plugin, "options")
	current := slices.Concat(
		matches(output(t, env.BuildController(t), "--help"), `^  -([\w-]+)( \w+)?$`, "flag manager --$1$2"),
		matches(global, flagLine, "flag distlock $2$3 $1"),
		subcommands(t, plugin),
		matches(read(t, path(t, "cmd/kubectl-distlock/internal/cli/exitcodes.go")), `^\tExit(\w+) += (\d+)`, "exit-code $1 $2"),
		matches(read(t, path(t, "controllers/internal/events/reasons.go")), `^\t\w+ += "(\w+)"`, "event-reason $1"),
		matches(output(t, "go", "doc", "-C", env.Root(t), "-all", "./api/v1alpha1"), `\bReason\w+ += "(\w+)"`, "condition-reason $1"),
		metrics(),
	)
	pinned := matches(read(t, golden), `^.+$`, "$0")
	if *update {
		pinned = slices.Compact(slices.Sorted(slices.Values(append(pinned, current...))))
		fixture.Must(t, os.WriteFile(golden, []byte(strings.Join(pinned, "\n")+"\n"), 0o644))
	}
	for _, line := range pinned {
		if !slices.Contains(current, line) {
			t.Errorf("%q was removed or changed, which breaks users: restore it", line)
		}
	}
	for _, line := range current {
		if !slices.Contains(pinned, line) {
			t.Errorf("%q is new: pin it with go test -C test ./integration/docs -run AreStable -update", line)
		}
	}
}

// flagLine matches the shorthand, name and type of a flag in cobra's help.
const flagLine = `^  (?:(-\w), |    )(--[\w-]+)( \w+)?`

// subcommands lists the aliases and flags of a command and its descendants.
func subcommands(t *testing.T, plugin string, words ...string) []string {
	t.Helper()
	help := output(t, plugin, append(words, "--help")...)
	section := func(title string) string {
		_, text, _ := strings.Cut(help, "\n"+title+":\n")
		text, _, _ = strings.Cut(text, "\n\n")
		return text
	}
	name := strings.Join(append([]string{"distlock"}, words...), " ")
	lines := slices.Concat(matches(section("Aliases"), `, (\w+)`, "alias "+name+" $1"), matches(section("Flags"), flagLine, "flag "+name+" $2$3 $1"))
	commands := section("Available Commands")
	if len(words) == 0 { // they are in groups, which follow the examples
		_, commands, _ = strings.Cut(help, section("Examples"))
	}
	for _, word := range matches(commands, `^  (\w[\w-]*)`, "$1") {
		lines = append(lines, subcommands(t, plugin, slices.Concat(words, []string{word})...)...)
	}
	return lines
}

func metrics() (lines []string) {
	described := make(chan *prometheus.Desc)
	go func() {
		defer close(described)
		controllers.New(clock.RealClock{}).Metrics().Describe(described)
	}()
	for d := range described {
		lines = append(lines, matches(d.String(), `fqName: "(\w+)".*variableLabels: (\{[^}]*\})`, "metric $1$2")...)
	}
	return lines
}

// matches expands a template for each match of a multi-line pattern.
func matches(text, pattern, template string) (lines []string) {
	re := regexp.MustCompile("(?m)" + pattern)
	for _, m := range re.FindAllStringSubmatchIndex(text, -1) {
		lines = append(lines, strings.TrimSpace(string(re.ExpandString(nil, template, text, m))))
	}
	return lines
}

func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}
