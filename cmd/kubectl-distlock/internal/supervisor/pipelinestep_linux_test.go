package supervisor

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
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

// The line goes before a value that the step is still writing, and the step loses nothing that it appends meanwhile.
func TestPrependLine_StepIsAppending(t *testing.T) {
	path := filepath.Join(t.TempDir(), "set_env_step")
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	fixture.Must(t, err)
	var written strings.Builder
	var step sync.WaitGroup
	step.Go(func() {
		for i := range 20000 {
			_, _ = fmt.Fprintf(io.MultiWriter(file, &written), "%d ", i) // the comparison shows an error
		}
	})
	const lines = 100
	for range lines {
		fixture.Must(t, prependLine(map[string]string{"GITHUB_ENV": path}, "GITHUB_ENV", "A=b"))
	}
	step.Wait()
	fixture.Must(t, file.Close())
	got, err := os.ReadFile(path)
	fixture.Must(t, err)
	if string(got) != strings.Repeat("A=b\n", lines)+written.String() {
		t.Errorf("the file of %d bytes is not the lines followed by the step's %d bytes", len(got), written.Len())
	}
}
