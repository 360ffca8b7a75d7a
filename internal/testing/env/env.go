// Package env gives each integration test binary a control plane with DistLock's CRDs and policies, but without its
// controller.
package env

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/assets"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/internal/testing/temporary"
)

// Env is a control plane with the CRDs, RBAC and policies of config/ in effect.
type Env struct {
	*cluster.Cluster
	client   client.WithWatch
	stopGate func() // nil after StopGate
}

// Scheme contains the Kubernetes and DistLock types.
func Scheme() *runtime.Scheme {
	s := runtime.NewScheme()
	utilruntime.Must(clientgoscheme.AddToScheme(s))
	utilruntime.Must(v1alpha1.AddToScheme(s))
	return s
}

// Main is for TestMain. It runs a package's tests in their own Env, and returns the exit code. Pods run only with the
// option Pods; otherwise the tests act as scheduler and kubelet.
func Main(m *testing.M, setUp func(context.Context, *Env) error, options ...func(*cluster.Options)) (code int) {
	suite.Prepare()
	log.SetLogger(logr.Discard()) // otherwise an API warning prints a stack trace
	ctx := context.Background()
	err := withTempDir(func() error {
		e, err := Start(ctx, options...)
		if err != nil {
			return err
		}
		if err = setUp(ctx, e); err == nil {
			code = m.Run()
		}
		return errors.Join(err, e.Stop())
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, "setting up the tests, or clearing up after them:", err)
		return max(code, 1)
	}
	return code
}

// withTempDir runs f with a temporary directory for all test output, which is removed even if the process is killed.
func withTempDir(f func() error) error {
	dir, err := temporary.New("distlock-test-")
	if err != nil {
		return err
	}
	if err := os.Setenv("TMPDIR", dir.Path); err != nil {
		return err
	}
	return errors.Join(f(), dir.Remove())
}

// WithoutJobs is an option for an API server alone, without kube-controller-manager.
func WithoutJobs(o *cluster.Options) { o.NoControllerManager = true }

// Pods is an option that runs the commands of pods.
func Pods(o *cluster.Options) { o.NoPods = false }

// WithDefaultRateLimit is an option that gives kube-controller-manager the rate limit of Kubernetes' defaults.
func WithDefaultRateLimit(o *cluster.Options) {
	o.ControllerManagerArgs = append(o.ControllerManagerArgs, "--kube-api-qps=20", "--kube-api-burst=30")
}

// WithNanosecondRevisions is an option for resourceVersions far above 2^53, as on clusters where they
// are the time in nanoseconds.
func WithNanosecondRevisions(o *cluster.Options) { o.FirstRevision = cluster.Nanoseconds }

// New starts a dedicated Env, which stops when the test ends.
func New(t *testing.T, options ...func(*cluster.Options)) *Env {
	t.Helper()
	suite.NeedControlPlane(t)
	e, err := Start(t.Context(), options...)
	fixture.Must(t, err)
	t.Cleanup(func() { fixture.Must(t, e.Stop()) })
	return e
}

// Start starts a dedicated Env. The caller must call Stop.
func Start(ctx context.Context, options ...func(*cluster.Options)) (*Env, error) {
	tree, err := assets.Root()
	if err != nil {
		return nil, err
	}
	return StartFrom(ctx, tree, options...)
}

// StartFrom is Start with the manifests of another source tree. If the gate is a webhook, it still
// evaluates this tree's policies.
func StartFrom(ctx context.Context, tree string, options ...func(*cluster.Options)) (*Env, error) {
	o := cluster.Options{NoPods: true}
	for _, change := range options {
		change(&o)
	}
	c, err := cluster.Start(ctx, o)
	if err != nil {
		return nil, err
	}
	e := &Env{Cluster: c, stopGate: func() {}}
	if err := e.install(ctx, tree); err != nil {
		_ = e.Stop()
		return nil, err
	}
	return e, nil
}

func (e *Env) install(ctx context.Context, tree string) (err error) {
	if err := e.Install(ctx, tree); err != nil {
		return err
	}
	if e.client, err = client.NewWithWatch(e.Config(), client.Options{Scheme: Scheme()}); err != nil {
		return err
	}
	if err := e.awaitRBAC(ctx); err != nil {
		return err
	}
	stop, err := ServeGateIfNeeded(ctx, e.Cluster)
	if err == nil {
		e.stopGate = stop
	}
	return err
}

// StopGate stops serving the gate, if Kubernetes needs a webhook for it. The test's own
// controller then has to serve it.
func (e *Env) StopGate() {
	e.stopGate()
	e.stopGate = nil
}

// Stop ends everything.
func (e *Env) Stop() error {
	if e.stopGate != nil {
		go e.stopGate() // it drains for seconds, which no test needs to wait for
	}
	return e.Cluster.Stop()
}

// awaitRBAC returns when the controller's service account has its permissions.
func (e *Env) awaitRBAC(ctx context.Context) error {
	config, err := e.ControllerConfig(ctx)
	if err != nil {
		return err
	}
	controller, err := client.New(config, client.Options{Scheme: Scheme()})
	if err != nil {
		return err
	}
	err = fixture.Retry(ctx, func(ctx context.Context) error { return controller.List(ctx, &v1alpha1.DistLockList{}) })
	if err != nil {
		return fmt.Errorf("waiting for the controller's permissions: %w", err)
	}
	return nil
}

// Client returns an administrator's client, which can watch.
func (e *Env) Client() client.WithWatch { return e.client }

// ControllerConfig returns a configuration for the controller's service account.
func (e *Env) ControllerConfig(ctx context.Context) (*rest.Config, error) {
	return e.ServiceAccountConfig(ctx, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
}

// Namespace creates a namespace for a test. Deleting one is expensive, so it is deleted
// after the test only where that stops running pods.
func (e *Env) Namespace(t *testing.T) string {
	t.Helper()
	suite.NeedControlPlane(t)
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"}}
	if err := e.client.Create(t.Context(), ns); err != nil {
		t.Fatal(err)
	}
	if e.Pods == nil {
		return ns.Name
	}
	t.Cleanup(func() {
		if err := e.client.Delete(context.WithoutCancel(t.Context()), ns); client.IgnoreNotFound(err) != nil {
			t.Error(err)
		}
	})
	return ns.Name
}
