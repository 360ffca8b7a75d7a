package examples

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/examples/operator"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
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

// startManager starts a replica that has the manager's own election, and a task that reports each of its terms.
// It returns the address of the replica's probes.
func startManager(t *testing.T, ns, name string, terms chan<- term) string {
	t.Helper()
	ports, err := cluster.FreePorts(t.Context(), 1)
	fixture.Must(t, err)
	probes := fmt.Sprint("127.0.0.1:", ports[0])
	mgr, err := ctrl.NewManager(testEnv.Config(), ctrl.Options{
		LeaderElection: true, LeaderElectionID: "operator", LeaderElectionNamespace: ns,
		HealthProbeBindAddress: probes, Metrics: metricsserver.Options{BindAddress: "0"},
	})
	fixture.Must(t, err)
	fixture.Must(t, mgr.AddHealthzCheck("ping", healthz.Ping))
	fixture.Must(t, mgr.AddReadyzCheck("ping", healthz.Ping))
	locks, err := lock.NewClient(mgr.GetConfig(), lock.Namespace(ns))
	fixture.Must(t, err)
	fixture.Must(t, mgr.Add(operator.LeaderTask{Locks: locks, Lock: "exporter", Work: func(ctx context.Context, h *lock.Hold) error {
		terms <- term{replica: name, token: h.Token()}
		<-ctx.Done()
		return ctx.Err()
	}}))
	stopped := make(chan error)
	go func() { stopped <- mgr.Start(t.Context()) }()
	t.Cleanup(func() { fixture.Must(t, errors.Join(<-stopped, locks.Close(context.WithoutCancel(t.Context())))) })
	return probes
}

// term is one call of a leader's work.
type term struct {
	replica string
	token   int64
}

func answersProbe(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return false
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// Both replicas answer their probes in every term, and the first leads again after both have been revoked in turn.
func TestOperator_LeaderTaskInManager(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	workspace := fixture.In(t, testEnv.Client(), ns)
	workspace.CreateLock("exporter", fixture.Spec(v1alpha1.DistLockSpec{LeaseDurationSeconds: fixture.SteadyLeaseSeconds}))
	terms := make(chan term, 10)
	var latest term
	expectTerm := func(replica string) {
		t.Helper()
		fixture.Until(t, replica+" leads", func() bool { return len(terms) > 0 })
		next := <-terms
		if next.replica != replica || next.token <= latest.token {
			t.Fatalf("the term %+v follows %+v", next, latest)
		}
		latest = next
	}
	probes := []string{startManager(t, ns, "first", terms)}
	expectTerm("first")
	probes = append(probes, startManager(t, ns, "second", terms))
	expectHealthyStandby := func() {
		t.Helper()
		workspace.AwaitLock("exporter", "with a standby", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })
		for _, address := range probes {
			for _, path := range []string{"/healthz", "/readyz"} {
				fixture.Until(t, address+path+" responds", func() bool { return answersProbe(t.Context(), "http://"+address+path) })
			}
		}
	}

	for _, successor := range []string{"second", "first"} {
		expectHealthyStandby()
		testEnv.Shell(t, t.TempDir(), ns, "kubectl distlock revoke exporter")
		expectTerm(successor)
	}
	expectHealthyStandby()
}

// The page shows the tested code.
func TestOperator_PageMatchesExample(t *testing.T) {
	reconciler, err := os.ReadFile("operator/operator.go")
	fixture.Must(t, err)
	leader, err := os.ReadFile("operator/leader.go")
	fixture.Must(t, err)
	source := string(reconciler) + string(leader)
	page, err := os.ReadFile("../docs/services/operator.md")
	fixture.Must(t, err)
	blocks := strings.Split(string(page), "```go\n")[1:]
	if len(blocks) == 0 {
		t.Fatal("the page has no code")
	}
	for _, block := range blocks {
		if code, _, _ := strings.Cut(block, "```"); !strings.Contains(source, code) {
			t.Errorf("the example lacks\n%s", code)
		}
	}
}
