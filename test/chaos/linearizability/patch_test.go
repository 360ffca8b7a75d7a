package linearizability

import (
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

// The patches that disable safeguards apply to the current source.
func TestPatches_ApplyToSource(t *testing.T) {
	for _, g := range guards {
		if _, err := overlay(env.Root(t), t.TempDir(), slices.Concat(commonPatches, g.disablingPatches)); err != nil {
			t.Errorf("%s: %v", g.name, err)
		}
	}
}
