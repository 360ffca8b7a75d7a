package env

import (
	"context"
	"testing"

	"k8s.io/client-go/kubernetes"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/gate"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
)

// WithoutWebhook is the flag for a controller in a cluster whose Env serves the gate.
const WithoutWebhook = "--webhook-bind-address=0"

// ServeGateIfNeeded serves the gate if Kubernetes needs the webhook. Otherwise it does
// nothing.
func ServeGateIfNeeded(ctx context.Context, c *cluster.Cluster) (stop func(), err error) {
	if older, err := c.NeedsWebhook(); err != nil || !older {
		return func() {}, err
	}
	return ServeGate(ctx, c)
}

// ServeGate serves the gate's webhook, which must be configured, until stop is called. It returns once Jobs are gated,
// and stop returns once the port is closed.
func ServeGate(ctx context.Context, c *cluster.Cluster, change ...func(*gate.Server)) (stop func(), err error) {
	config, err := c.ServiceAccountConfig(ctx, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	if err != nil {
		return nil, err
	}
	controller, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	server := gate.NewServer(controller, v1alpha1.ControllerNamespace, "")
	for _, f := range change {
		f(server)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = server.Start(ctx) // if this fails, so does AwaitGate
	}()
	stop = func() { cancel(); <-ended }
	if err := c.AwaitGate(ctx); err != nil {
		stop()
		return nil, err
	}
	return stop, nil
}

// RequireMutatingPolicies skips a test on a control plane whose gate is the webhook.
func RequireMutatingPolicies(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	older, err := c.NeedsWebhook()
	if err != nil {
		t.Fatal(err)
	}
	if older {
		t.Skip("needs Kubernetes 1.36 or later, for MutatingAdmissionPolicy: set KUBERNETES=newest")
	}
}
