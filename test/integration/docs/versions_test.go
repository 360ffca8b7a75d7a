package docs

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/compat"
)

// Every earlier version has a changelog section, and no page refers to it by its commit.
func TestVersions_NamedInTheDocs(t *testing.T) {
	for _, v := range compat.Versions() {
		if len(matches(read(t, path(t, "CHANGELOG.md")), `^## \[`+regexp.QuoteMeta(v.Name)+`\]`, "$0")) != 1 {
			t.Errorf("CHANGELOG.md needs one section for %s", v.Name)
		}
		for _, page := range pages(t) {
			if len(matches(read(t, page), v.Commit, "$0")) > 0 {
				t.Errorf("%s: write %s instead of %s", filepath.Base(page), v.Name, v.Commit)
			}
		}
	}
}
