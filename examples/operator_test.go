package examples

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/examples/operator"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// Two objects hold the lock one after the other, across reconciles. Short work is requeued until both have released it.
func TestOperator_ObjectsTakeTurns(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	c := testEnv.Client()
	in := fixture.In(t, c, ns)
	in.CreateLock("database")
	locks, err := lock.NewClient(testEnv.Config(), lock.Namespace(ns))
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, locks.Close(context.WithoutCancel(t.Context()))) })
	newObject := func(name string) *corev1.ConfigMap {
		o := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: name}}
		in.Create(o)
		return o
	}
	tokenOf := func(o *corev1.ConfigMap) int64 {
		token, err := operator.Claim(t.Context(), c, c, o, "database")
		fixture.Must(t, err)
		return token
	}
	shortWorkRuns := func() (ran bool) {
		result, err := operator.DoOrRequeue(t.Context(), locks, "database", func(context.Context, *lock.Hold) error { ran = true; return nil })
		if err != nil || ran == (result.RequeueAfter > 0) {
			t.Fatalf("ran: %t, result %+v, error %v", ran, result, err)
		}
		return ran
	}

	first, second := newObject("first"), newObject("second")
	fixture.Until(t, "the first object holds the lock", func() bool { return tokenOf(first) > 0 })
	earlier := tokenOf(first)
	if tokenOf(second) != 0 || shortWorkRuns() || tokenOf(second) != 0 {
		t.Fatal("other work ran under the first object's hold")
	}
	if token, err := operator.Claim(t.Context(), c, c, first, "other"); token != 0 || err == nil {
		t.Errorf("a request for another lock returned %d and %v", token, err)
	}
	testEnv.Shell(t, t.TempDir(), ns, "kubectl-distlock revoke database")
	fixture.Until(t, "the first object is told to stop", func() bool {
		_, err := operator.Claim(t.Context(), c, c, first, "database")
		return errors.Is(err, operator.ErrRevoked)
	})
	fixture.Must(t, operator.Release(t.Context(), c, first))
	fixture.Until(t, "the second object holds the lock", func() bool { return tokenOf(second) > earlier })
	fixture.Must(t, c.Delete(t.Context(), second))
	fixture.Until(t, "short work runs", shortWorkRuns)
	fixture.Must(t, operator.Release(t.Context(), c, second))
}

// The page shows the tested code.
func TestOperator_PageMatchesExample(t *testing.T) {
	source, err := os.ReadFile("operator/operator.go")
	fixture.Must(t, err)
	page, err := os.ReadFile("../docs/tasks/operator.md")
	fixture.Must(t, err)
	blocks := strings.Split(string(page), "```go\n")[1:]
	if len(blocks) == 0 {
		t.Fatal("the page has no code")
	}
	for _, block := range blocks {
		if code, _, _ := strings.Cut(block, "```"); !strings.Contains(string(source), code) {
			t.Errorf("operator.go lacks\n%s", code)
		}
	}
}
