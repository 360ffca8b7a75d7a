package adoption

import (
	"context"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fixture/inprocess"
)

// Deleting dist/install.yaml deletes the CRDs, and therefore the locks, while the controller is still running.
func TestUninstall_DeletingCRDsStopsNoJob(t *testing.T) {
	e := env.New(t, env.Pods)
	s := inNamespace(t, e, e.Namespace(t))
	s.CreateLock("ledger")
	seen := s.startInProcess()
	s.worker("holder", "ledger")
	was := s.AwaitJob("holder", "running", fixture.Running)
	seen.forget()

	s.kubectl("delete", "crd", "distlocks.distlock.dev", "lockclaims.distlock.dev")
	seen.awaitCRDCheck(t, "the deletion of the lock")
	seen.forget()
	s.worker("later", "ledger")
	seen.awaitCRDCheck(t, "a Job that came after it")

	if now := s.AwaitJob("holder", "there", exists); fixture.Suspended(now) || now.Generation != was.Generation {
		t.Errorf("the Job that ran is suspended: %t, generation %d, before %d", fixture.Suspended(now), now.Generation, was.Generation)
	}
	if now := s.AwaitJob("later", "there", exists); !fixture.Suspended(now) {
		t.Error("a Job was started without the lock")
	}
	if told := s.kubectl("get", "events", "-n", s.ns, "--field-selector", "reason=LockNotFound", "-o", "name"); told != "" {
		t.Errorf("the lock was reported as missing: %s", told)
	}
}

// requests records the controller's requests about Jobs without a lock.
type requests struct {
	next       http.RoundTripper
	crdChecked chan struct{} // signaled when the controller checks whether the CRD exists
	writes     chan string
}

// RoundTrip implements http.RoundTripper.
func (r *requests) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodPatch && strings.HasSuffix(req.URL.Path, "/jobs/holder") {
		r.writes <- req.URL.Path // before the write has an effect that a test waits for
	}
	resp, err := r.next.RoundTrip(req)
	if strings.HasSuffix(req.URL.Path, "/customresourcedefinitions/distlocks.distlock.dev") {
		select {
		case r.crdChecked <- struct{}{}:
		default:
		}
	}
	return resp, err
}

// forget discards the recorded requests.
func (r *requests) forget() {
	for {
		select {
		case <-r.crdChecked:
		case <-r.writes:
		default:
			return
		}
	}
}

func (r *requests) awaitCRDCheck(t *testing.T, why string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), fixture.Timeout)
	defer cancel()
	select {
	case <-r.crdChecked:
	case path := <-r.writes:
		t.Fatalf("after %s: wrote to %s", why, path)
	case <-ctx.Done():
		t.Fatalf("after %s: the controller never checked whether the CRD exists", why)
	}
}

// startInProcess runs the controller in this process, and records its requests.
func (s testNamespace) startInProcess() *requests {
	s.t.Helper()
	r := &requests{crdChecked: make(chan struct{}, 1), writes: make(chan string, 100)}
	s.startWith(func(rt http.RoundTripper) http.RoundTripper { r.next = rt; return r }, nil)
	return r
}

// startWith runs the controller and its policy watch with the given transport.
func (s testNamespace) startWith(network func(http.RoundTripper) http.RoundTripper, manager func(*ctrl.Options)) {
	s.t.Helper()
	account, err := s.ControllerConfig(s.t.Context())
	fixture.Must(s.t, err)
	account.Wrap(network)
	r := controllers.New(clock.RealClock{})
	inprocess.Start(s.t, account, inprocess.Options{Reconciler: r, Manager: manager}, func(ctx context.Context, m ctrl.Manager) {
		_, err := r.WatchPolicies(ctx, m, &corev1.ObjectReference{
			APIVersion: "v1", Kind: "ServiceAccount", Namespace: v1alpha1.ControllerNamespace, Name: v1alpha1.ControllerServiceAccount,
		})
		fixture.Must(s.t, err)
	})
}
