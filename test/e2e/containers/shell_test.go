package containers

import (
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// root is the top of the source tree.
const root = "../../.."

// shell runs commands at the root of the source tree with an administrator's kubeconfig, and returns their output.
func shell(t *testing.T, script string) string {
	t.Helper()
	out, err := runAsAdmin(t.Context(), root, script)
	fixture.Must(t, err)
	return out
}
