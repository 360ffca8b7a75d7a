//go:build linux

package main

import (
	"os"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// With --wait, run reports an outage at startup and waits for it to end. That includes the checks for --once.
func TestRun_WaitDuringOutage(t *testing.T) {
	t.Parallel()
	down := newProxy(t, testEnv.Config().Host)
	down.close()
	cmd := process(t, ledgerWithRemember(t), "run", "ledger", "--server", down.url, "--wait", "10m", "--once", "work", "--", "true")
	messages, w, err := os.Pipe()
	fixture.Must(t, err)
	defer func() { _ = messages.Close() }()
	cmd.Stderr = w
	r := start(t, cmd)
	fixture.Must(t, w.Close())
	newLineReader(messages).until(t, "waiting for ledger", "unavailable")
	newProxyAt(t, testEnv.Config().Host, strings.TrimPrefix(down.url, "https://"))
	r.awaitExit(t, 0)
}
