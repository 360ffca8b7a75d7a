package linearizability

import (
	"os/exec"
	"path"
	"slices"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The patches that disable safeguards apply to the current source.
func TestPatches_ApplyToSource(t *testing.T) {
	for _, g := range guards {
		if _, err := overlay(env.Root(t), t.TempDir(), slices.Concat(commonPatches, g.disablingPatches)); err != nil {
			t.Errorf("%s: %v", g.name, err)
		}
	}
}

// The packages that each safeguard's patches modify still compile.
func TestPatches_Compile_Weekly(t *testing.T) {
	for _, g := range guards {
		flag, err := overlay(env.Root(t), t.TempDir(), g.disablingPatches)
		fixture.Must(t, err)
		args := []string{"list", "-C", env.Root(t), "-export", flag}
		for _, p := range g.disablingPatches {
			args = append(args, "./"+path.Dir(p.file))
		}
		if output, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", g.name, err, output)
		}
	}
}
