// Package framework tests the control plane and pod runner of internal/testing. Its
// subdirectories provide what only this module needs: database servers and real nodes.
package framework

import (
	"context"
	"os"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

var (
	shared    *env.Env
	clientset kubernetes.Interface
)

func TestMain(m *testing.M) {
	os.Exit(env.Main(m, func(_ context.Context, e *env.Env) (err error) {
		shared = e
		clientset, err = kubernetes.NewForConfig(e.Config())
		return err
	}, env.Pods))
}

// The controller acts under its own service account.
func TestEnv_ControllerUsesOwnAccount(t *testing.T) {
	config, err := shared.ControllerConfig(t.Context())
	fixture.Must(t, err)
	c, err := client.NewWithWatch(config, client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	if err := c.List(t.Context(), &v1alpha1.LockClaimList{}); err != nil {
		t.Error(err)
	}
	if err := c.List(t.Context(), &corev1.SecretList{}); err == nil {
		t.Error("it may read Secrets")
	}
}
