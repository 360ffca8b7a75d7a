package docs

import (
	"strings"
	"testing"
)

// Each "Action required" begins with who needs no change, and has every step under a heading that says whom it concerns.
func TestChangelog_ActionRequired(t *testing.T) {
	sections := strings.Split(read(t, path(t, "CHANGELOG.md")), "\n### Action required\n\n")[1:]
	for _, text := range sections {
		text, _, _ = strings.Cut(text, "\n### ")
		parts := strings.Split(text, "\n#### ")
		introduction := parts[0]
		if !strings.Contains(introduction, "need no change.**") {
			t.Errorf("the introduction does not say who needs no change:\n%s", introduction)
		}
		if strings.Contains("\n"+introduction, "\n- ") {
			t.Errorf("a step has no heading:\n%s", introduction)
		}
		for _, steps := range parts[1:] {
			heading, _, _ := strings.Cut(steps, "\n")
			if !strings.HasPrefix(heading, "If you ") {
				t.Errorf("the heading %q does not begin with %q", heading, "If you")
			}
		}
	}
}
