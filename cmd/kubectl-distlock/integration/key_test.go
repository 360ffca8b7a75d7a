//go:build linux

package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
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

// The plugin acquires a per-key lock like any other lock.
func TestPerKey_AcquiredLikeAnyLock(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	distlock(t, ns, "create", "orders", "--per-key").expectSuccess(t)
	distlock(t, ns, "create", "builders", "--per-key", "--capacity", "2").expectSuccess(t)
	distlock(t, ns, "run", "orders.1", "--", "true").expectSuccess(t)
	distlock(t, ns, "run", "orders.2", "--no-wait", "--", "true").expectSuccess(t)
	distlock(t, ns, "run", "builders.3", "--permits", "2", "--", "true").expectSuccess(t)
	distlock(t, ns, "run", "builders.4", "--permits", "3", "--", "true").expectExit(t, cli.ExitUsage, "has a capacity of 2")
	for line, waits := range map[string]string{"orders.5": "--wait=1m", "orders.6": "--no-wait"} {
		if out := distlock(t, ns, "acquire", line, waits).expectSuccess(t).out; !strings.Contains(out, "DISTLOCK_NAME="+line+"\n") {
			t.Errorf("acquire prints %q", out)
		}
		distlock(t, ns, "run", line, "--no-wait", "--", "true").expectExit(t, cli.ExitHeld, "(LockClaim/"+line)
	}
	distlock(t, ns, "run", "order.7", "--", "true").expectExit(t, cli.ExitNoLock, `"order.7"`)
	distlock(t, ns, "acquire", "order.7").expectExit(t, cli.ExitNoLock, `"order.7"`)
	distlock(t, ns, "describe", "orders.7").expectExit(t, cli.ExitNoLock, `"orders.7"`) // describe does not create a key
	var locks v1alpha1.DistLockList
	fixture.Must(t, admin.List(t.Context(), &locks, client.InNamespace(ns)))
	if len(locks.Items) != 7 {
		t.Errorf("there are %d locks", len(locks.Items))
	}
}

// Each message about a key with a dot gives the name of that key's lock.
func TestPerKey_DottedKey(t *testing.T) {
	t.Parallel()
	const typed = "topic.orders.created"
	ns, name := testEnv.Namespace(t), protocol.KeyName("topic", "orders.created")
	lockIn(t, ns, "topic", func(l *v1alpha1.DistLock) { l.Spec.PerKey = true })
	distlock(t, ns, "acquire", "topic.orders").expectSuccess(t) // this key looks like the parent
	jobOn(t, ns, "reset", typed, "true", 0)
	untilEvent(t, ns, "reset", "LockNotFound", name)
	distlock(t, ns, "doctor").expectExit(t, cli.ExitFailed, name)
	distlock(t, ns, "list").expectExit(t, 0, name)
	distlock(t, ns, "describe", "job/reset").expectExit(t, 0, name)
	distlock(t, ns, "acquire", typed).expectExit(t, cli.ExitNoLock, name)
	distlock(t, ns, "run", typed, "--", "true").expectExit(t, cli.ExitNoLock, name)
	distlock(t, ns, "create", typed).expectExit(t, 0, "warning", name)
	if err := lockerr.NoLock(ns, typed); !strings.Contains(err.Error(), name) {
		t.Errorf("the Go client reports: %v", err)
	}
}

// The description of a parent names its busy keys.
func TestPerKey_DescribeParent(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	distlock(t, ns, "create", "orders", "--per-key").expectSuccess(t)
	distlock(t, ns, "run", "orders.idle", "--", "true").expectSuccess(t)
	untilPageHas(t, ns, "Busy Keys: <none>", "describe", "orders")
	for _, key := range []string{"a", "b", "c", "d"} {
		distlock(t, ns, "acquire", "orders", "--key", key).expectSuccess(t)
	}
	untilPageHas(t, ns, "Busy Keys: 4 (orders.a, orders.b, orders.c and 1 more)", "describe", "orders")
}

// A busy key follows its parent until a user detaches it, with the command in the rejection of an edit. describe and doctor
// then name it, and the manual's commands reattach it.
func TestPerKey_KeysFollowParent(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	parent := lockIn(t, ns, "orders", fixture.Spec(v1alpha1.DistLockSpec{PerKey: true, Capacity: ptr.To[int32](3)}))
	lockIn(t, ns, "orders.created", withCapacity(3))
	for _, key := range []string{"vip", "generated"} {
		distlock(t, ns, "acquire", "orders", "--key", key).expectSuccess(t)
	}
	key := untilLock(t, ns, "orders.vip", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
	rejection := admin.Patch(t.Context(), key, client.RawPatch(types.MergePatchType, []byte(`{"spec":{"capacity":2}}`)))
	_, detach, found := strings.Cut(fmt.Sprint(rejection), "first detach it: ")
	if !found {
		t.Fatalf("the edit got %v", rejection)
	}
	testEnv.Shell(t, t.TempDir(), ns, detach)
	const manifest = `{"apiVersion": "distlock.dev/v1alpha1", "kind": "DistLock", "metadata": {"name": "orders.vip"}, "spec": {"capacity": 2}}`
	testEnv.Shell(t, t.TempDir(), ns, "echo '"+manifest+"' | kubectl apply --server-side --force-conflicts -f -")

	fixture.Must(t, admin.Patch(t.Context(), parent, client.RawPatch(types.MergePatchType, []byte(`{"spec":{"capacity":1,"allowedNamespaces":["billing"]}}`))))
	hasCapacity := func(name string, want int32) {
		untilLock(t, ns, name, fmt.Sprint("at capacity ", want), func(l *v1alpha1.DistLock) bool { return *l.Spec.Capacity == want })
	}
	hasCapacity("orders.generated", 1)
	hasCapacity("orders.vip", 2)
	hasCapacity("orders.created", 3)
	distlock(t, ns, "run", "orders", "--key", "generated", "--no-wait", "--", "true").expectExit(t, cli.ExitHeld)
	distlock(t, ns, "run", "orders", "--key", "vip", "--no-wait", "--", "true").expectSuccess(t)
	untilPageHas(t, ns, "Detached Keys: orders.created, orders.vip", "describe", "orders")
	distlock(t, ns, "doctor").expectExit(t, cli.ExitFailed, "orders.vip does not follow its parent") // it finds no Deployment here

	testEnv.Shell(t, t.TempDir(), ns, env.Commands(t, "docs/locks/per-key.md", "reattach"))
	hasCapacity("orders.vip", 1)
	distlock(t, ns, "run", "orders", "--key", "vip", "--no-wait", "--", "true").expectExit(t, cli.ExitHeld)
}

// A key that must be free to get its parent's slots grants nothing until then, not even to a client that writes its own grants.
func TestPerKey_DrainsForSlots(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	parent := lockIn(t, ns, "phones", fixture.Spec(v1alpha1.DistLockSpec{PerKey: true, Capacity: ptr.To[int32](3)}))
	claim := acquire(t, ns, "phones.lab", "mine")
	fixture.Must(t, admin.Patch(t.Context(), parent, client.RawPatch(types.MergePatchType, []byte(`{"spec":{"capacity":null,"slots":["left"]}}`))))
	const why = "has the new settings of its parent"
	untilPageHas(t, ns, why, "describe", "phones.lab")
	if _, err := clientIn(t, ns).TryAcquire(t.Context(), "phones.lab"); !errors.Is(err, lock.ErrHeld) || !strings.Contains(err.Error(), why) {
		t.Errorf("got %v, want ErrHeld with the reason", err)
	}
	distlock(t, ns, "run", "phones.lab", "--no-wait", "--", "true").expectExit(t, cli.ExitHeld, "new settings of its parent")
	distlock(t, ns, "release", claim).expectSuccess(t)
	distlock(t, ns, "run", "phones.lab", "--", "sh", "-c", `test "$DISTLOCK_SLOT" = left`).expectSuccess(t)
}

// A command fails at once for a parent, and names the flag for a key. doctor names a Job that waits for the parent.
func TestPerKey_ParentIsOnlyTemplate(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	distlock(t, ns, "create", "orders", "--per-key").expectSuccess(t)
	for _, locks := range []string{"orders", "ledger,orders"} {
		distlock(t, ns, "run", locks, "--", "true").expectExit(t, cli.ExitUsage, "spec.perKey", "--key")
		distlock(t, ns, "acquire", locks).expectExit(t, cli.ExitUsage, "spec.perKey", "--key")
	}
	expectNoClaims(t, ns)
	jobOn(t, ns, "repair", "orders", "true", 0)
	fixture.AwaitEvent(t, admin, ns, "LockNotFound", "only its keys can be acquired")
	distlock(t, ns, "doctor").expectExit(t, cli.ExitFailed, "LockNotFound", "Job/repair", "spec.perKey")
}

// After its key has been deleted, the timeline of a Job has what the Job records, and says why the rest is gone.
func TestPerKey_TimelineOfDeletedKey(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	distlock(t, ns, "create", "orders", "--per-key").expectSuccess(t)
	jobOn(t, ns, "refund", "orders.7", "true", 0)
	untilJob(t, ns, "refund", "finished", jobHasEnded)
	fixture.Must(t, admin.Delete(t.Context(), untilLock(t, ns, "orders.7", "free", isFree)))
	untilPageHas(t, ns, "deletes an idle per-key lock together with its history", "timeline", "job/refund").expectExit(t, 0, "Job/refund", "Succeeded")
}

// A request for a key of a missing parent advises creating the parent, and that advice lets the request succeed.
func TestPerKey_MissingParent(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "customers", func(l *v1alpha1.DistLock) { l.Spec.PerKey = true })
	const advice = "kubectl distlock create orders --per-key"
	distlock(t, ns, "run", "orders", "--key", "4711", "--", "true").expectExit(t, cli.ExitNoLock, advice)
	distlock(t, ns, "run", "customers,orders", "--key", "user:42", "--", "true").expectExit(t, cli.ExitNoLock, advice)
	distlock(t, ns, "acquire", "orders", "--key", "4711").expectExit(t, cli.ExitNoLock, advice)
	distlock(t, ns, "run", "db.example.com", "--", "true").expectExit(t, cli.ExitNoLock, "kubectl distlock create db.example.com")
	distlock(t, ns, "run", "customer", "--key", "4711", "--", "true").expectExit(t, cli.ExitNoLock, "Did you mean customers.4711?")

	distlock(t, ns, strings.Fields(advice)[2:]...).expectSuccess(t)
	distlock(t, ns, "run", "orders", "--key", "4711", "--", "true").expectSuccess(t)
}

// All subcommands map a key to the same lock name.
func TestPerKey_SameMappingInAllSubcommands(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	distlock(t, ns, "create", "orders", "--per-key").expectSuccess(t)
	for _, key := range []string{"4711", "Ann.Lee,Jr/2@example.com", ""} {
		for _, args := range [][]string{{"key", "orders", key}, {"run", "orders", "--key", key, "--", "printenv", "DISTLOCK_NAME"}, {"acquire", "orders", "--key", key}} {
			if out := distlock(t, ns, args...).expectSuccess(t).out; !strings.Contains(out, lock.Key("orders", key)+"\n") {
				t.Errorf("%q printed %q", args, out)
			}
		}
	}
	distlock(t, ns, "key", "orders", "").expectExit(t, 0, "the key is empty")
	distlock(t, newLedgerNamespace(t), "run", "ledger", "--key=", "--", "true").expectExit(t, cli.ExitNoLock, "the key is empty", "set spec.perKey")
	distlock(t, ns, "key", strings.Repeat("a", 250), "user:42").expectExit(t, cli.ExitUsage, "at most 180")
}
