package docs

import (
	"slices"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

// The tests that the docs name exist.
func TestPages_NamedTestsExist(t *testing.T) {
	declarations := output(t, "grep", "-rh", "--include=*_test.go", "--exclude-dir=bin", "^func Test", env.Root(t))
	tests := matches(declarations, `^func (Test\w+?)(_Slow)?\(`, "$1")
	for _, page := range pages(t) {
		for name := range strings.FieldsSeq(strings.Join(matches(read(t, page), `<!-- tests: (.*?) -->`, "$1"), " ")) {
			if !slices.Contains(tests, strings.TrimSuffix(name, "_Slow")) {
				t.Errorf("%s: %s does not exist", page, name)
			}
		}
	}
}
