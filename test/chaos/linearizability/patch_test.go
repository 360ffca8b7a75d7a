package linearizability

import (
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

func TestThePatchesFitTheProduct(t *testing.T) {
	for _, g := range guards {
		if _, err := overlay(env.Root(t), t.TempDir(), slices.Concat(always, g.off)); err != nil {
			t.Errorf("%s: %v", g.name, err)
		}
	}
}
