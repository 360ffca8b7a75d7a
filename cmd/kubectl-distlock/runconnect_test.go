//go:build linux

package main

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
)

// In a pod, run waits for its network and says so. Elsewhere it fails, and names the flag that retries.
func TestRun_FirstConnectionRefused(t *testing.T) {
	t.Parallel()
	for _, args := range []string{"ledger", "ledger --reentrant", "ledger,books"} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			ns := newLedgerNamespace(t)
			lockIn(t, ns, "books")
			closed := newProxy(t, testEnv.Config().Host)
			closed.close()
			line := strings.Fields("run --server " + closed.url + " " + args + " -- true")
			distlock(t, ns, line...).expectExit(t, cli.ExitRunFailed, "connection refused", "set --wait")
			cmd := process(t, ns, line...)
			cmd.Env = append(cmd.Env, "KUBERNETES_SERVICE_HOST=127.0.0.1")
			r, messages := startWithMessages(t, cmd)
			messages.until(t, "waiting up to 2m0s for a connection", "connection refused")
			newProxyAt(t, testEnv.Config().Host, closed.l.Addr().String())
			r.awaitExit(t, 0)
		})
	}
}
