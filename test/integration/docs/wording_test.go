package docs

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/compat"
)

// Prose uses the glossary's term for a Job without its lock. Identifiers, in code spans and headings, keep their names.
func TestGlossary_NoSynonyms(t *testing.T) {
	identifiers := regexp.MustCompile("(?s)```.*?```|`[^`\n]+`|<!--.*?-->")
	for _, page := range pages(t) {
		for _, word := range matches(identifiers.ReplaceAllString(read(t, page), ""), `(?i)\b(unlocked|ungated|unguarded|intruders?)\b`, "$0") {
			t.Errorf(`%s: write "without its lock" instead of %q`, filepath.Base(page), word)
		}
	}
}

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
