// Package tokens tests locks on a cluster whose resourceVersions are the time in
// nanoseconds, far above 2^53. The tokens are as large there.
package tokens

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/internal/testing/leftover"
	"github.com/distlock-dev/distlock/lock"
)

var (
	testEnv *env.Env
	admin   client.WithWatch
)

func TestMain(m *testing.M) {
	os.Exit(env.Main(m, func(ctx context.Context, e *env.Env) error {
		testEnv, admin = e, e.Client()
		tree, err := assets.Root()
		if err != nil {
			return err
		}
		if _, err := e.Kubectl(ctx, "apply", "--server-side", "-k", filepath.Join(tree, "config", "fence")); err != nil {
			return err
		}
		return e.AwaitPolicies(ctx)
	}, env.Pods, env.WithNanosecondRevisions))
}

// newLedgerNamespace creates a namespace with a lock, in which package invariants checks every stored version.
func newLedgerNamespace(t *testing.T) (ns string) {
	t.Helper()
	ns = testEnv.Namespace(t)
	invariants.Enforce(t, admin, ns)
	fixture.Must(t, admin.Create(t.Context(), ledger(ns)))
	return ns
}

func ledger(ns string) *v1alpha1.DistLock {
	return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}}
}

func newProgram(t *testing.T, ns string) *lock.Client {
	t.Helper()
	var holds leftover.Holds
	c, err := lock.NewClient(testEnv.Config(), lock.Namespace(ns), holds.Track())
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, holds.Close(context.WithoutCancel(t.Context()), c)) })
	return c
}

func untilQueued(t *testing.T, ns string, n int) *v1alpha1.DistLock {
	t.Helper()
	return fixture.AwaitAny(t, admin, ns, "a lock for which so many wait", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == n })
}

func claimOn(t *testing.T, ns, name string) *v1alpha1.LockClaim {
	t.Helper()
	return fixture.In(t, admin, ns).CreateClaim(name, "ledger")
}

func untilGranted(t *testing.T, ns, claim string) *v1alpha1.LockClaim {
	t.Helper()
	return fixture.AwaitAny(t, admin, ns, "granted", func(c *v1alpha1.LockClaim) bool {
		return c.Name == claim && c.Status.FencingToken != 0
	})
}

func jobOn(t *testing.T, ns, name string, command ...string) {
	t.Helper()
	fixture.In(t, admin, ns).Create(fixture.Job(ns, name, "ledger", command...))
}

// expectIncreasing checks that each token is greater than the one before, and that all are
// resourceVersions of this cluster.
func expectIncreasing(t *testing.T, tokens ...int64) {
	t.Helper()
	last := int64(cluster.Nanoseconds)
	for _, token := range tokens {
		if token <= last || token > cluster.Nanoseconds+1_000_000 {
			t.Errorf("the tokens are %d", tokens)
		}
		last = token
	}
}
