package docs

import (
	"regexp"
	"strings"
	"testing"
)

// The manifest that the language pages apply is the agent page's, which other tests run, except for its images and its command.
func TestSidecarExample_MatchesPage(t *testing.T) {
	specific := regexp.MustCompile(`(?m)^#.*\n|image: .*|^ +command: \[python3(?s:.*?)value: .*\n`)
	page := firstManifest(t, read(t, path(t, "docs/tasks/agent.md")))
	example := read(t, path(t, "examples/sidecar/job.yaml"))
	if got, want := specific.ReplaceAllString(example, ""), specific.ReplaceAllString(page, ""); strings.TrimSpace(got) != strings.TrimSpace(want) {
		t.Errorf("the example has\n%s\nand the page\n%s", got, want)
	}
}
