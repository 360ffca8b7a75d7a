package containers

import (
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// root is the top of the source tree.
const root = "../../.."

// shell runs commands at the top of the source tree, as an administrator of the cluster who
// has kubectl. It returns what they print.
func shell(t *testing.T, script string) string {
	t.Helper()
	out, err := runAsAdmin(t.Context(), root, script)
	fixture.Must(t, err)
	return out
}
