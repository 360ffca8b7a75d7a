package docs

import (
	"regexp"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/compat"
)

// Every earlier version has a changelog section.
func TestVersions_NamedInTheDocs(t *testing.T) {
	for _, v := range compat.Versions() {
		if len(matches(read(t, path(t, "CHANGELOG.md")), `^## \[`+regexp.QuoteMeta(v.Name)+`\]`, "$0")) != 1 {
			t.Errorf("CHANGELOG.md needs one section for %s", v.Name)
		}
	}
}
