package main

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
)

// Invalid flags are reported before any request, even if the lock does not exist.
func TestLockFlags_SameErrorsInRunAndAcquire(t *testing.T) {
	for given, rule := range map[string]string{
		"--permits 0":       "must be from 1 to 1000000",
		"--permits -1":      "must be from 1 to 1000000",
		"--permits 1000001": "must be from 1 to 1000000",
		"--wait -2s":        "must not be negative",
	} {
		flag, value, _ := strings.Cut(given, " ")
		for _, line := range []string{"run none-such " + given + " -- true", "acquire none-such " + given} {
			distlock(t, "default", strings.Split(line, " ")...).expectExit(t, cli.ExitUsage, flag, `"`+value+`"`, rule)
		}
	}
}

// Permits are rejected on a lock without a capacity, where they would admit every holder.
func TestLockFlags_PermitsWithoutCapacity(t *testing.T) {
	ns := newLedgerNamespace(t)
	for _, line := range []string{"run ledger --permits 2 -- true", "acquire ledger --permits 2"} {
		distlock(t, ns, strings.Split(line, " ")...).expectExit(t, cli.ExitUsage, "--permits: 2", "no spec.capacity", "--shared")
	}
	distlock(t, ns, "run", "ledger", "--permits", "2", "--shared", "--", "true").expectSuccess(t)
	awaitFree(t, ns)
}

// A request for more permits than the capacity is rejected.
func TestLockFlags_PermitsExceedCapacity(t *testing.T) {
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "builders", withCapacity(4))
	for _, line := range []string{"run builders --permits 5 -- true", "acquire builders --permits 5"} {
		distlock(t, ns, strings.Split(line, " ")...).expectExit(t, cli.ExitUsage, "--permits: 5", "capacity of 4")
	}
}
