package supervisor

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The step of a container action names its file by the path in the container. The line goes to the runner's directory,
// which also has this process's own file, and it begins a new line without leaving an empty one.
func TestAppendLine_ContainerAction(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("GITHUB_OUTPUT", filepath.Join(dir, "set_output_own"))
	file := filepath.Join(dir, "set_output_step")
	fixture.Must(t, os.WriteFile(file, []byte("a=b"), 0o600))
	variables := map[string]string{"GITHUB_OUTPUT": "/github/file_commands/set_output_step"}
	fixture.Must(t, appendLine(variables, "GITHUB_OUTPUT", "first"))
	fixture.Must(t, appendLine(variables, "GITHUB_OUTPUT", "second"))
	got, err := os.ReadFile(file)
	fixture.Must(t, err)
	if want := "a=b\nfirst\nsecond\n"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
