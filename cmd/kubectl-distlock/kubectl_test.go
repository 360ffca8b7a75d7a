//go:build linux

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const reference = "docs/reference/kubectl.md"

// asKubectlPlugin runs a script in which kubectl finds the plugin.
func asKubectlPlugin(t *testing.T, ns, script string) string {
	t.Helper()
	self, err := os.Executable()
	fixture.Must(t, err)
	dir := t.TempDir()
	plugin := "#!/bin/sh\n" + asPluginEnv + "=1 exec " + self + ` "$@"` + "\n"
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "kubectl-distlock"), []byte(plugin), 0o755))
	script = strings.ReplaceAll(script, "/usr/local/bin", dir)
	return testEnv.Shell(t, dir, ns, `export PATH="`+dir+`:$PATH"`+"\n"+script)
}

// kubectl runs the plugin and completes its arguments.
func TestPlugin_RunAndCompletedByKubectl(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	out := asKubectlPlugin(t, ns, `
kubectl distlock run ledger --wait 1m -- sh -c 'echo "runs with $DISTLOCK_NAME"; exit 3' || echo "code $?"
`+env.Commands(t, "docs/reference/installation.md", "complete")+`
kubectl __complete distlock describe l`)
	for _, want := range []string{"runs with ledger\n", "code 3\n", "ledger\n:4"} {
		if !strings.Contains(out, want) {
			t.Errorf("prints %q, and not %q", out, want)
		}
	}
	awaitFree(t, ns)
}

// The script in the reference acquires and releases the lock.
func TestAcquire_DocumentedScript(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	out := asKubectlPlugin(t, ns, env.Commands(t, reference, "acquire")+`
kubectl distlock list
echo "works with $DISTLOCK_NAME and $DISTLOCK_FENCING_TOKEN"`)
	if !strings.Contains(out, "ledger   Held    ") || !strings.Contains(out, "works with ledger and ") {
		t.Errorf("prints %q", out)
	}
	awaitFree(t, ns)
}

// The script in the reference keeps its own exit code only if it has held the lock throughout.
func TestAcquire_DocumentedScriptExitCode(t *testing.T) {
	t.Parallel()
	for work, want := range map[string]string{
		"exit 3":                          "code 3",
		"kubectl delete lockclaims --all": "code 79",
		"kubectl distlock revoke ledger":  "code 79",
	} {
		ns := newLedgerNamespace(t)
		out := asKubectlPlugin(t, ns, "(\n"+env.Commands(t, reference, "acquire")+"\n"+work+"\n) || echo code $?")
		if !strings.Contains(out, want) {
			t.Errorf("after %q, it prints %q, want %q", work, out, want)
		}
		awaitFree(t, ns)
	}
}
