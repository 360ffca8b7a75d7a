package containers

import (
	"path/filepath"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// shell runs commands at the top of the source tree, as an administrator of the cluster who
// has kubectl. It returns what they print.
func shell(t *testing.T, script string) string {
	t.Helper()
	out, err := runAsAdmin(t.Context(), filepath.Join("..", "..", ".."), script)
	fixture.Must(t, err)
	return out
}
