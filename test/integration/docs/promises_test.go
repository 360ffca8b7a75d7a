package docs

import (
	"regexp"
	"strings"
	"testing"
)

// TestLinksLeadSomewhere checks that the tests exist.
func TestEveryPromiseEndsWithItsTests(t *testing.T) {
	for page, least := range map[string]int{"docs/guarantees.md": 25, "docs/reliability.md": 75} {
		said := promises(read(t, path(t, page)))
		if len(said) < least {
			t.Errorf("%s: found only %d promises: are they written in another way now?", page, len(said))
		}
		for _, p := range said {
			if !regexp.MustCompile(`\]\([^)]+_test\.go#Test\w+\)( \|)?$`).MatchString(p) {
				t.Errorf("%s: names no test: %s", page, p)
			}
		}
	}
}

// promises returns the items of lists, and the rows of tables with a column for tests.
func promises(page string) (all []string) {
	for _, m := range regexp.MustCompile(`(?m)^- .+(\n {2}.+)*`).FindAllString(page, -1) {
		all = append(all, strings.ReplaceAll(m, "\n ", ""))
	}
	for _, table := range regexp.MustCompile(`(?m)^\|.* test \|\n\|[-|]+\|\n((\|.+\n)+)`).FindAllStringSubmatch(page, -1) {
		all = append(all, strings.Split(strings.TrimSpace(table[1]), "\n")...)
	}
	return all
}
