package integration_test

import (
	"context"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/controllers"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fixture/inprocess"
	"github.com/distlock-dev/distlock/internal/testing/suite"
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
	suite.NeedControlPlane(t)
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "literal-"}}
	fixture.Must(t, admin.Create(t.Context(), ns))
	r := &controllers.Reconciler{Client: admin, Live: admin, Clock: nil, Events: nil}
	wrapped := &countingClient{}
	inprocess.Start(t, controllerConfig, inprocess.Options{Namespaces: []string{ns.Name}, Reconciler: r}, func(context.Context, ctrl.Manager) {
		wrapped.Client = r.Client
		r.Client = wrapped
	})

	awaitResponse(t, ns.Name)
	await(t, r.Elected, "the election")
	if !r.Leads() || wrapped.statusWrites.Load() == 0 {
		t.Errorf("leads: %t, writes through the Client field: %d; want a leader that uses the field", r.Leads(), wrapped.statusWrites.Load())
	}
}
