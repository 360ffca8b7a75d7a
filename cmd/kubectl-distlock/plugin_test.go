package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
)

// Every subcommand has help text with examples.
func TestPlugin_HelpHasExamples(t *testing.T) {
	streams, _, _, _ := genericiooptions.NewTestIOStreams()
	root := rootCommand(newPlugin(streams))
	for _, cmd := range root.Commands() {
		if cmd.Short == "" || cmd.Example == "" || !strings.HasSuffix(cmd.Example, strings.TrimSpace(cmd.Example)) {
			t.Errorf("%s: Short %q, Example %q", cmd.Name(), cmd.Short, cmd.Example)
		}
		for line := range strings.SplitSeq(cmd.Long+"\n"+cmd.Example, "\n") {
			if len(line) > 125 {
				t.Errorf("%s: a line of %d characters: %s", cmd.Name(), len(line), line)
			}
		}
	}
	distlock(t, "default", "acquire", "--help").expectExit(t, 0, "kubectl distlock acquire NAME", "trap", "--no-wait", "--context")
	distlock(t, "default", "describe", "--help").expectExit(t, 0, fmt.Sprintf("stores the first %d waiters", v1alpha1.MaxQueue))
}

// Without a subcommand, the plugin prints an introductory example.
func TestPlugin_NoSubcommand(t *testing.T) {
	r := distlock(t, "default").expectExit(t, 0, "kubectl distlock create staging", "Use a lock:\n  acquire ")
	if lines := strings.Count(r.out, "\n"); lines > 45 || strings.Contains(r.out, "--certificate-authority") {
		t.Errorf("%d lines do not fit on a screen:\n%s", lines, r.out)
	}
	distlock(t, "default", "list", "--help").expectExit(t, 0, "--certificate-authority")
}

// The plugin recognizes the subcommand names of other tools.
func TestPlugin_Aliases(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	claim := strings.TrimSpace(distlock(t, ns, "lock", "ledger", "-o", "name").expectSuccess(t).out)
	distlock(t, ns, "status").expectExit(t, 0, "NAME", "LockClaim/ledger-")
	distlock(t, ns, "status", "ledger").expectExit(t, 0, "NAME", "LockClaim/ledger-")
	distlock(t, ns, "unlock", claim).expectSuccess(t)
	awaitFree(t, ns)
	if r := distlock(t, ns, "lock", "ledger", "--no-such-flag").expectExit(t, cli.ExitUsage); r.out != "(exit 64)\n" {
		t.Errorf("eval gets %q", r.out)
	}
	for wrong, right := range map[string]string{
		"new": "create", "exec": "run", "show": "describe", "queue": "waiting", "force-unlock": "revoke", "lsit": "list",
	} {
		r := distlock(t, ns, wrong).expectExit(t, cli.ExitUsage, "Did you mean this?\n\t"+right)
		if strings.HasSuffix(r.err, "\n\n") || strings.Contains(r.err, "\n;") {
			t.Errorf("%s: printed %q", wrong, r.err)
		}
	}
}

// Unrecognized input is a usage error.
func TestPlugin_UsageErrors(t *testing.T) {
	for _, line := range []string{"no-such-verb", "list --no-such-flag", "list name -A", "list a b --watch", "list a -l b=c", "describe", "acquire", "acquire a b",
		"acquire a --wait soon", "acquire a --wait 1s --no-wait", "acquire a --shared --exclusive", "list -o nonsense", "release a b", "revoke"} {
		distlock(t, "default", strings.Split(line, " ")...).expectExit(t, cli.ExitUsage, "error: ")
	}
}

// The plugin fails if the cluster is unreachable.
func TestPlugin_UnreachableCluster(t *testing.T) {
	server := plainHTTPServer(t)
	distlock(t, "default", "--server", server, "list").expectExit(t, cli.ExitFailed, "cannot be reached", server)
}

// plainHTTPServer returns the URL of a plain HTTP server that is not an API server.
func plainHTTPServer(t *testing.T) string {
	t.Helper()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	return strings.Replace(server.URL, "http:", "https:", 1)
}
