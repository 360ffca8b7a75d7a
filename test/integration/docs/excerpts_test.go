package docs

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

// Each excerpt consists of whole lines of its file, in their order, and its page links to that file.
func TestExcerpts_PartOfTheirFiles(t *testing.T) {
	checked := 0
	for _, page := range pages(t) {
		text := read(t, page)
		for _, m := range env.Excerpt.FindAllStringSubmatch(text, -1) {
			checked++
			file, shown := m[1], m[2]
			if !strings.Contains(text, "/"+file+")") {
				t.Errorf("%s has no link to %s", page, file)
			}
			rest := read(t, path(t, file))
			for part := range strings.SplitSeq(shown, "# ...\n") {
				var found bool
				_, rest, found = strings.Cut("\n"+rest, "\n"+part)
				if !found {
					t.Errorf("%s shows lines that do not come next in %s:\n%s", page, file, part)
					break
				}
			}
		}
	}
	if checked == 0 {
		t.Error("no excerpts found")
	}
}
