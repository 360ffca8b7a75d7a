//go:build linux

package main

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// With --wait, run reports an outage at startup and waits for it to end. That includes the checks for --once.
func TestRun_WaitDuringOutage(t *testing.T) {
	t.Parallel()
	suite.NeedControlPlane(t)
	down := newProxy(t, testEnv.Config().Host)
	down.close()
	cmd := process(t, ledgerWithRemember(t), "run", "ledger", "--server", down.url, "--wait", "10m", "--once", "work", "--", "true")
	r, messages := startWithMessages(t, cmd)
	messages.until(t, "waiting for ledger", "unavailable")
	newProxyAt(t, testEnv.Config().Host, strings.TrimPrefix(down.url, "https://"))
	r.awaitExit(t, 0)
}
