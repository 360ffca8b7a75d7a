//go:build linux

// Package recipes searches the manual's scripts for faults, as the simulator searches the controller. It takes each
// recipe from its page, and runs it once for each single fault at each of its commands, while a competitor wants the lock.
// It also interrupts each recipe that has a trap, and lets each command of that trap fail.
//
// A trial is one such case. Its attempts are the run with the fault, and the runs that recover from it. A step is one
// call of kubectl, of the plugin or of the work.
package recipes

import (
	"context"
	"os"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
)

var testEnv *env.Env

func TestMain(m *testing.M) {
	setUp := func(_ context.Context, e *env.Env) error {
		testEnv = e
		return nil
	}
	os.Exit(env.Main(m, setUp, env.Pods))
}
