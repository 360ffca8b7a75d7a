package controllers_test

import (
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/distlock-dev/distlock/controllers"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

type countingClient struct {
	client.Client
	statusWrites atomic.Int32
}

func (c *countingClient) Status() client.SubResourceWriter {
	c.statusWrites.Add(1)
	return c.Client.Status()
}

// A Reconciler literal serves locks through its Client field.
func TestReconciler_StructLiteral(t *testing.T) {
	t.Parallel()
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "literal-"}}
	fixture.Must(t, admin.Create(t.Context(), ns))
	r := &controllers.Reconciler{Client: admin, Live: admin, Clock: nil, Events: nil}
	caches := r.CacheOptions()
	caches.DefaultNamespaces = map[string]cache.Config{ns.Name: {}}
	mgr, err := ctrl.NewManager(controllerConfig, ctrl.Options{
		Scheme: admin.Scheme(), Cache: caches, Client: controllers.ClientOptions(),
		Metrics: metricsserver.Options{BindAddress: "0"}, Controller: config.Controller{SkipNameValidation: new(true)},
	})
	fixture.Must(t, err)
	fixture.Must(t, r.SetupWithManager(t.Context(), mgr))
	wrapped := &countingClient{Client: r.Client}
	r.Client = wrapped
	stopped := make(chan error)
	go func() { stopped <- mgr.Start(t.Context()) }()
	t.Cleanup(func() { fixture.Must(t, <-stopped) })

	awaitResponse(t, ns.Name)
	await(t, r.Elected, "the election")
	if !r.Leads() || wrapped.statusWrites.Load() == 0 {
		t.Errorf("leads: %t, writes through the Client field: %d; want a leader that uses the field", r.Leads(), wrapped.statusWrites.Load())
	}
}
