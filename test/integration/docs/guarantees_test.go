package docs

import (
	"slices"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

// Every guarantee names its tests.
func TestGuarantees_NameTheirTests(t *testing.T) {
	guarantees := matches(read(t, path(t, "docs/concepts/guarantees.md")), `^- .+(\n {2}.+)*`, "$0")
	if len(guarantees) < 40 {
		t.Errorf("found only %d guarantees: has their format changed?", len(guarantees))
	}
	for _, guarantee := range guarantees {
		if !strings.Contains(guarantee, "<!-- tests: Test") {
			t.Errorf("no <!-- tests: NAME --> comment in: %s", guarantee)
		}
	}
}

// The tests that the docs name exist.
func TestPages_NamedTestsExist(t *testing.T) {
	declarations := output(t, "grep", "-rh", "--include=*_test.go", "--exclude-dir=bin", "^func Test", env.Root(t))
	tests := matches(declarations, `^func (Test\w+?)(_Slow)?\(`, "$1")
	for _, page := range pages(t) {
		for name := range strings.FieldsSeq(strings.Join(matches(read(t, page), `<!-- tests: (.*?) -->`, "$1"), " ")) {
			if !slices.Contains(tests, name) {
				t.Errorf("%s: %s does not exist", page, name)
			}
		}
	}
}
