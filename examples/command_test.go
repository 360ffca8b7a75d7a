package examples

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The walkthrough for commands prints what its page shows.
func TestCommand_DocumentedWalkthrough(t *testing.T) {
	const path = "docs/scripts/commands.md"
	out, err := in(t, testEnv.Namespace(t), "sh", "-ec", env.Commands(t, path, "run")).Output()
	fixture.Must(t, err)
	page, err := os.ReadFile("../" + path)
	fixture.Must(t, err)
	token := regexp.MustCompile(`token \d+`)
	if !strings.Contains(token.ReplaceAllString(string(page), ""), "```text\n"+token.ReplaceAllString(string(out), "")+"```") {
		t.Errorf("the page lacks\n%s", out)
	}
}
