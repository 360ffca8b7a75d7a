//go:build unix

package claimant

import (
	"os/exec"
	"strings"
	"testing"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockclaim"
)

// A holder's reason stays text in a shell that has no comments, as an interactive zsh by default.
func TestChoices_PastedWithoutComments(t *testing.T) {
	claim := &v1alpha1.LockClaim{Spec: v1alpha1.LockClaimSpec{LockName: "staging"}}
	lockclaim.Annotate(claim, v1alpha1.Attribution{User: "anna", Reason: "$(echo expanded); echo anna's test"})
	c := &cli.Cluster{Plugin: cli.New(genericiooptions.IOStreams{}, "")}
	lines := Target{Command: []string{"release"}}.choices(c, []*v1alpha1.LockClaim{claim})
	comment, _, _ := strings.Cut(strings.TrimSpace(lines), "\n")
	out, err := exec.CommandContext(t.Context(), "sh", "-c", strings.Replace(comment, "#", "echo", 1)).CombinedOutput()
	if want := "staging: anna, $(echo expanded); echo anna's test\n"; err != nil || string(out) != want {
		t.Errorf("got %q, %v, want %q", out, err, want)
	}
}
