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
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// Commands returns the shell block that follows the comment `<!-- NAME: run by … -->` on a page, whose path is
// relative to the root.
func Commands(t *testing.T, page, name string) string {
	t.Helper()
	commands, err := FindCommands(filepath.Join(Root(t), page), name)
	if err != nil {
		t.Fatal(err)
	}
	return commands
}

// FindCommands is like Commands, but returns an error.
func FindCommands(path, name string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	found := regexp.MustCompile("(?s)<!-- " + name + ": run by [a-z0-9/-]+ -->\n```sh\n(.*?)```").FindSubmatch(text)
	if found == nil {
		return "", fmt.Errorf("%s has no commands marked %q", path, name)
	}
	return string(found[1]), nil
}

// Shell runs commands in a directory, with kubectl configured for this control plane and namespace, and returns their
// output.
func (e *Env) Shell(t *testing.T, dir, namespace, script string) string {
	t.Helper()
	out, err := e.TryShell(t.Context(), t, dir, namespace, script)
	if err != nil {
		t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return out
}

// TryShell is like Shell, but returns an error.
func (e *Env) TryShell(ctx context.Context, t *testing.T, dir, namespace, script string) (string, error) {
	t.Helper()
	suite.NeedControlPlane(t)
	directory, err := assets.Find(ctx)
	if err != nil {
		t.Fatal(err)
	}
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	if err := e.KubeconfigIn(namespace, kubeconfig); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(ctx, "sh", "-euc", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+directory+string(os.PathListSeparator)+os.Getenv("PATH"), "KUBECONFIG="+kubeconfig)
	out, err := cmd.CombinedOutput()
	return canceledWatch.ReplaceAllString(string(out), ""), err
}

// canceledWatch matches a line that a successful `kubectl wait` sometimes logs when it closes its own watch.
var canceledWatch = regexp.MustCompile(`(?m)^.* "Warning: watch ended with error" .*context canceled.*\n`)
