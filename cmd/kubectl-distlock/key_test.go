//go:build linux

package main

import (
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A command line that seems to name two keys still locks one, with a warning whose advice locks both.
func TestKey_SeveralKeysWarn(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "accounts", func(l *v1alpha1.DistLock) { l.Spec.PerKey = true })
	run := func(flags string) result {
		return distlock(t, ns, append(strings.Fields("run accounts "+flags), "--", "printenv", "DISTLOCK_NAME")...)
	}
	run("--key a,b").expectExit(t, 0, `warning: --key "a,b" is one key`, "accounts.b32--")
	if r := run("--key bob --key bob").expectSuccess(t); strings.Contains(r.err, "warning") {
		t.Errorf("the same key twice: %s", r.err)
	}
	r := run("--key alice --key bob").expectExit(t, 0, `warning: --key "bob" replaces --key "alice"`, "accounts.bob\n")
	_, advice, _ := strings.Cut(r.err, "as NAME: ")
	advice, _, _ = strings.Cut(advice, "\n")
	advice = strings.NewReplacer("PARENT", "accounts", "KEY1", "alice", "KEY2", "bob").Replace(advice)
	shell := process(t, ns)
	script := `plugin=("$@"); kubectl() { "${plugin[@]}" "${@:2}"; }; kubectl distlock run ` + advice + " -- printenv DISTLOCK_NAME"
	shell.Args = append([]string{"bash", "-c", script, "bash"}, shell.Args...)
	shell.Path = "/bin/bash"
	if out := start(t, shell).awaitExit(t, 0); out != "accounts.alice,accounts.bob" {
		t.Errorf("the advice printed %q", out)
	}
}
