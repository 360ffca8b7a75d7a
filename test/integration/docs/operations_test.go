package docs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The documented steps release a stuck lock.
func TestOperations_ReleaseStuckLock(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	ns := namespace(t, lock, job("stuck"))
	awaitOutput(t, ns, holder+`; kubectl get pods -o jsonpath=' {.items[*].status.phase}'`, "stuck Running")
	apply(t, ns, job("next"))
	awaitOutput(t, ns, `kubectl get distlock ledger -o jsonpath='{.status.waiting}'`, "1")

	t.Log("an editor may revoke, a viewer may not")
	shell(t, ns, "kubectl create rolebinding ed --clusterrole=edit --user=ed; kubectl create rolebinding vi --clusterrole=view --user=vi")
	awaitOutput(t, ns, "kubectl auth can-i patch distlocks --subresource=status --as=ed", "yes")
	revoke := revokeCommands(t, "stuck")
	if out := runFailingScript(t, ns, impersonate("vi", revoke)); !strings.Contains(out, "Forbidden") {
		t.Errorf("got %q", out)
	}
	shell(t, ns, impersonate("ed", revoke))

	t.Log("the lock waits for the pod, which ignores SIGTERM")
	awaitOutput(t, ns, `kubectl get job stuck -o jsonpath='{.spec.suspend}'; kubectl get pods -o jsonpath=' {.items[*].metadata.deletionGracePeriodSeconds}'`, "true 3600")
	if got := strings.TrimSpace(shell(t, ns, holder)); got != "stuck" {
		t.Errorf("the lock was granted to %s while a pod was running", got)
	}
	shell(t, ns, "node="+cluster.NodeName+"\n"+env.Commands(t, "docs/operations/troubleshooting.md", "force"))
	awaitOutput(t, ns, holder, "next")
	awaitOutput(t, ns, `kubectl get distlock ledger -o jsonpath='{.status.queue[*].ref.name}'`, "stuck")
	stale := strings.Replace(revoke, "kubectl patch", "token=1 index=0\nkubectl patch", 1) // as read before the lock changed hands
	if out := runFailingScript(t, ns, stale); !strings.Contains(out, "request is invalid") {
		t.Errorf("a revocation of another hold printed %q", out)
	}

	t.Log("a copy without the annotation runs concurrently")
	apply(t, ns, cronJob)
	shell(t, ns, env.Commands(t, "docs/operations/troubleshooting.md", "without-lock"))
	awaitOutput(t, ns, `kubectl get job without-lock -o jsonpath='{.status.ready} {.metadata.labels.distlock\.dev/gated}'`, "1")
	if got := strings.TrimSpace(shell(t, ns, holder)); got != "next" {
		t.Errorf("the lock went to %s", got)
	}

	t.Log("a manual run is gated like a scheduled one")
	shell(t, ns, "kubectl create job --from=cronjob/invoices by-hand")
	awaitOutput(t, ns, `kubectl get job by-hand -o jsonpath='{.spec.suspend} {.metadata.annotations.distlock\.dev/lock}'`, "true ledger")
}

// revokeCommands returns the documented commands that revoke a holder without the plugin.
func revokeCommands(t *testing.T, holder string) string {
	t.Helper()
	return strings.Replace(env.Commands(t, "docs/operations/stuck-lock.md", "revoke"), "holder=invoices", "holder="+holder, 1)
}

// On a semaphore, the documented commands revoke only the named holder, even if it shares its token. They revoke none
// if the name is unknown or ambiguous.
func TestOperations_RevokeOneOfSeveralHolders(t *testing.T) {
	t.Parallel()
	testEnv.RunController(t)
	ns := namespace(t, lock+"\nspec: {capacity: 5}")
	in := fixture.In(t, testEnv.Client(), ns)
	awaitHolders := func(n int) *v1alpha1.DistLock {
		return in.AwaitLock("ledger", fmt.Sprint("held ", n, " times"), func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == n })
	}
	shell(t, ns, "kubectl create -f - <<'EOF'\n"+strings.Replace(claim, "lockName: ledger", "lockName: ledger, mode: Exclusive", 1)+"\nEOF")
	awaitHolders(1)
	for i, name := range []string{"hung-not", "hung", "twin"} {
		in.CreateClaim(name, "ledger")
		in.AwaitLock("ledger", "waited for by "+name, func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == i+1 })
	}
	shell(t, ns, "kubectl delete lockclaim migration")
	if granted := awaitHolders(3).Status.Holders; granted[0].FencingToken != granted[1].FencingToken {
		t.Fatalf("the holders do not share a token: %+v", granted)
	}
	in.CreateJob(fixture.WithGrace(1, fixture.Job(ns, "twin", "ledger")))
	before := awaitHolders(4).Status.Holders
	wantRevoked := func(after string, want ...string) {
		t.Helper()
		var revoked []string
		for _, h := range awaitHolders(4).Status.Holders {
			if h.RevokeTime != nil {
				revoked = append(revoked, h.Owner)
			}
		}
		slices.Sort(revoked)
		slices.Sort(want)
		if !slices.Equal(revoked, want) {
			t.Fatalf("after %s, %q are revoked, want %q", after, revoked, want)
		}
	}

	for _, name := range []string{"nobody", "twin"} {
		if out := runFailingScript(t, ns, revokeCommands(t, name)); !strings.Contains(out, "no single holder is named "+name) {
			t.Errorf("%s: got %q", name, out)
		}
		wantRevoked(name)
	}
	hung := before[slices.IndexFunc(before, func(h v1alpha1.Hold) bool { return h.Ref.Name == "hung" })].Owner
	shell(t, ns, revokeCommands(t, "hung"))
	wantRevoked("a name", hung)
	twin := before[slices.IndexFunc(before, func(h v1alpha1.Hold) bool { return h.Ref.Name == "twin" })].Owner
	shell(t, ns, strings.NewReplacer("ref.name", "owner", "ref/name", "owner").Replace(revokeCommands(t, twin)))
	wantRevoked("an owner", hung, twin)
}

// Every Job in this cluster is gated, so invert the command's selector.
func TestOperations_ListAnnotatedJobs(t *testing.T) {
	t.Parallel()
	ns := namespace(t, lock, job("annotated"), strings.Replace(job("ordinary"), ", annotations: {distlock.dev/lock: ledger}", "", 1))
	ungated := env.Commands(t, operations, "ungated")
	gated := strings.Replace(ungated, "'!distlock.dev/gated'", "distlock.dev/gated", 1)
	if out := shell(t, ns, gated); !strings.Contains(out, ns+" annotated\n") {
		t.Errorf("prints %q, and not the annotated Job", out)
	}
	everything := strings.Replace(ungated, "-l '!distlock.dev/gated'", "", 1)
	if out := shell(t, ns, everything); !strings.Contains(out, ns+" annotated\n") || strings.Contains(out, "ordinary") {
		t.Errorf("of all Jobs, prints %q", out)
	}
	if out := shell(t, ns, ungated); strings.Contains(out, ns) {
		t.Errorf("prints %q, although every annotated Job is gated", out)
	}
}

// The documented script raises the tokens of all locks.
func TestOperations_RaiseAllTokens(t *testing.T) {
	ns := namespace(t, lock, strings.ReplaceAll(lock, "ledger", "reports"))
	untilNoOtherLocks(t, ns)
	raise := env.Commands(t, "docs/operations/backup.md", "raise")
	for range 2 {
		before := time.Now().Unix() * 1000
		shell(t, ns, raise)
		for _, name := range []string{"ledger", "reports"} {
			l := &v1alpha1.DistLock{}
			fixture.Must(t, testEnv.Client().Get(t.Context(), client.ObjectKey{Namespace: ns, Name: name}, l))
			if got := l.Status.FencingToken; got < before || got > time.Now().UnixMilli() {
				t.Errorf("the token of %s is %d, and was raised after %d", name, got, before)
			}
		}
	}
	lower := runFailingScript(t, ns, `kubectl patch distlock ledger --subresource=status --type=merge -p '{"status": {"fencingToken": 5}}'`)
	if !strings.Contains(lower, "status.fencingToken must not decrease") {
		t.Errorf("got %q", lower)
	}
}

// untilNoOtherLocks waits until the locks of earlier tests are gone. Their namespaces are
// being deleted.
func untilNoOtherLocks(t *testing.T, ns string) {
	t.Helper()
	err := fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		locks := &v1alpha1.DistLockList{}
		err := testEnv.Client().List(ctx, locks)
		return !slices.ContainsFunc(locks.Items, func(l v1alpha1.DistLock) bool { return l.Namespace != ns }), err
	})
	fixture.Must(t, err)
}

// The locks come from a cluster with nanosecond resourceVersions. One was first granted after the backup.
func TestOperations_RaiseLargeTokens(t *testing.T) {
	ns := namespace(t, lock, strings.ReplaceAll(lock, "ledger", "reports"))
	t.Cleanup(func() { // how far other locks are raised depends on this one
		if err := testEnv.Client().DeleteAllOf(context.WithoutCancel(t.Context()), &v1alpha1.DistLock{}, client.InNamespace(ns)); err != nil {
			t.Error(err)
		}
	})
	untilNoOtherLocks(t, ns)
	before := time.Now().Truncate(time.Second).UnixNano()
	shell(t, ns, fmt.Sprintf(`kubectl patch distlock ledger --subresource=status --type=merge -p '{"status": {"fencingToken": %d}}'`, before-1))
	shell(t, ns, env.Commands(t, "docs/operations/backup.md", "raise"))
	for _, name := range []string{"ledger", "reports"} {
		l := &v1alpha1.DistLock{}
		fixture.Must(t, testEnv.Client().Get(t.Context(), client.ObjectKey{Namespace: ns, Name: name}, l))
		if got := l.Status.FencingToken; got < before || got > time.Now().UnixNano() {
			t.Errorf("the token of %s is %d, and was raised after %d", name, got, before)
		}
	}
}

// impersonate makes a script's kubectl commands impersonate another user.
func impersonate(user, script string) string {
	return strings.ReplaceAll(script, "kubectl ", "kubectl --as="+user+" ")
}
