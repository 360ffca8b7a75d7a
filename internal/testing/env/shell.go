package env

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/assets"
)

// Commands returns the shell commands on a page that stand behind the comment `<!-- NAME:
// run by … -->`. The path of the page is relative to the top of the tree.
func Commands(t *testing.T, page, name string) string {
	t.Helper()
	commands, err := FindCommands(filepath.Join(Root(t), page), name)
	if err != nil {
		t.Fatal(err)
	}
	return commands
}

// FindCommands does the same outside of a test.
func FindCommands(path, name string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	found := regexp.MustCompile("(?s)<!-- " + name + ": run by [a-z0-9/]+ -->\n```sh\n(.*?)```").FindSubmatch(text)
	if found == nil {
		return "", fmt.Errorf("%s has no commands marked %q", path, name)
	}
	return string(found[1]), nil
}

// Shell runs commands in a folder, as a user whose kubectl uses this control plane and
// namespace. It returns what they print.
func (e *Env) Shell(t *testing.T, dir, namespace, script string) string {
	t.Helper()
	out, err := e.TryShell(t.Context(), t, dir, namespace, script)
	if err != nil {
		t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return out
}

// TryShell does the same for commands that may fail.
func (e *Env) TryShell(ctx context.Context, t *testing.T, dir, namespace, script string) (string, error) {
	t.Helper()
	folder, err := assets.Find(ctx)
	if err != nil {
		t.Fatal(err)
	}
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	if err := e.KubeconfigIn(namespace, kubeconfig); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, "sh", "-euc", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+folder+string(os.PathListSeparator)+os.Getenv("PATH"), "KUBECONFIG="+kubeconfig)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
