package lock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fixture/inprocess"
	"github.com/distlock-dev/distlock/internal/testing/invariants"
	"github.com/distlock-dev/distlock/internal/testing/leftover"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
	"github.com/distlock-dev/distlock/lock"
)

// waitTimeout limits every wait.
const waitTimeout = 2 * time.Minute

var (
	controlPlane *env.Env
	admin        client.WithWatch
)

// steady is the spec of a lock whose holders must survive on real time.
var steady = v1alpha1.DistLockSpec{LeaseDurationSeconds: fixture.SteadyLeaseSeconds}

func TestMain(m *testing.M) {
	if ns := os.Getenv(programVariable); ns != "" {
		if err := runProgram(ns); err != nil {
			fmt.Fprintln(os.Stderr, "the test program:", err)
			os.Exit(1)
		}
		return
	}
	ctrl.SetLogger(logr.Discard())
	suite.RunIfNoControlPlane(m)
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) (err error) {
		controlPlane = e
		admin, err = client.NewWithWatch(adminConfig(), client.Options{Scheme: env.Scheme(), Mapper: e.Client().RESTMapper()})
		return err
	}))
}

// namespace creates a namespace in which package invariants checks every stored version.
func namespace(t *testing.T) string {
	t.Helper()
	ns := controlPlane.Namespace(t)
	invariants.Enforce(t, controlPlane.Client(), ns)
	return ns
}

// onVirtualTime runs a test that needs no controller in a synctest bubble.
func onVirtualTime(t *testing.T, test func(t *testing.T, ns string)) {
	t.Helper()
	ns := namespace(t)
	virtualtime.Test(t, controlPlane.Config(), ns, func(t *testing.T) { test(t, ns) })
}

// adminConfig works on both real and virtual time.
func adminConfig() *rest.Config {
	account := controlPlane.Config()
	account.Wrap(virtualtime.Wrap)
	return account
}

func lockIn(t *testing.T, ns, name string, spec v1alpha1.DistLockSpec) *v1alpha1.DistLock {
	t.Helper()
	return fixture.In(t, admin, ns).CreateLock(name, fixture.Spec(spec))
}

// startController runs the controller for a namespace, until the test ends. Other tests'
// namespaces have their own, or none.
func startController(t *testing.T, ns string, configure ...func(*controllers.Reconciler)) {
	t.Helper()
	account, err := controlPlane.ControllerConfig(t.Context())
	fixture.Must(t, err)
	r := controllers.New(clock.RealClock{})
	for _, f := range configure {
		f(r)
	}
	inprocess.Start(t, account, inprocess.Options{Namespaces: []string{ns}, Reconciler: r})
}

// program is a client and the network between it and the API server.
type program struct {
	*lock.Client
	*network
	t     *testing.T
	holds leftover.Holds
}

// shutDown releases the program's holds, and closes its client.
func (p *program) shutDown(ctx context.Context) error { return p.holds.Close(ctx, p.Client) }

// releaseOnCancel acts as a worker that stops as soon as it is told to.
func releaseOnCancel(h *lock.Hold) {
	context.AfterFunc(h.Context(), func() { _ = h.Release(h.Context()) }) // Close reports a failure
}

func newProgram(t *testing.T, ns string, change ...func(*rest.Config)) *program {
	t.Helper()
	return newProgramWith(t, ns, nil, change...)
}

// newProgramWith is newProgram with a clock of its own; nil: the machine's.
func newProgramWith(t *testing.T, ns string, by *lock.Clock, change ...func(*rest.Config)) *program {
	t.Helper()
	var options []lock.ClientOption
	if by != nil {
		options = append(options, lock.WithClock(by))
	}
	return newProgramOf(t, ns, options, change...)
}

// newProgramOf is newProgram with options.
func newProgramOf(t *testing.T, ns string, options []lock.ClientOption, change ...func(*rest.Config)) *program {
	t.Helper()
	p := &program{network: newNetwork(), t: t}
	account := adminConfig()
	account.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(req *http.Request) (*http.Response, error) { return p.pass(next, req) })
	})
	for _, f := range change {
		f(account)
	}
	c, err := lock.NewClient(account, append(options, lock.Namespace(ns), p.holds.Track())...)
	fixture.Must(t, err)
	p.Client = c
	t.Cleanup(func() {
		p.behave(nil)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), waitTimeout)
		defer cancel()
		if err := p.shutDown(ctx); err != nil {
			t.Errorf("closing a client: %v", err)
		}
	})
	return p
}

func free(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 0 && len(l.Status.Queue) == 0 }

func read(t *testing.T, l *v1alpha1.DistLock) *v1alpha1.DistLock {
	t.Helper()
	now := &v1alpha1.DistLock{}
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKeyFromObject(l), now))
	return now
}

// edit changes a lock's status, and retries after a conflict.
func edit(t *testing.T, l *v1alpha1.DistLock, change func(*v1alpha1.DistLockStatus)) {
	t.Helper()
	fixture.Must(t, retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		now := read(t, l)
		change(&now.Status)
		return admin.Status().Update(t.Context(), now)
	}))
}

func listFrom(version string) *metav1.ListOptions {
	return &metav1.ListOptions{ResourceVersion: version}
}

func wantHeldBy(t *testing.T, err error, h *lock.Hold) {
	t.Helper()
	var held *lock.HeldError
	if !errors.Is(err, lock.ErrHeld) || !errors.As(err, &held) || held.Holder != h.Owner() || held.Token != h.Token() {
		t.Errorf("got %v, want held by %s with token %d", err, h.Owner(), h.Token())
	}
}
