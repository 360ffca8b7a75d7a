package restart_test

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/process"
)

// The API server stops responding to the controller's lists and watches.
func TestShutdown_BeforeCacheSync(t *testing.T) {
	binary := env.BuildController(t)
	kubeconfig, err := controlPlane.ServiceAccountKubeconfig(t.Context(), v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	fixture.Must(t, err)
	binding := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: "distlock-manager-rolebinding"}}
	fixture.Must(t, controlPlane.Client().Get(t.Context(), types.NamespacedName{Name: binding.Name}, binding))
	fixture.Must(t, controlPlane.Client().Delete(t.Context(), binding))
	t.Cleanup(func() {
		binding.ResourceVersion, binding.UID = "", ""
		fixture.Must(t, controlPlane.Client().Create(context.WithoutCancel(t.Context()), binding))
	})
	config, err := controlPlane.ControllerConfig(t.Context())
	fixture.Must(t, err)
	account, err := client.New(config, client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	eventually(t, func(ctx context.Context) (bool, error) { // its permissions end asynchronously
		return apierrors.IsForbidden(account.List(ctx, &v1alpha1.DistLockList{})), nil
	}, func() any { return "it may still list locks" })
	log := filepath.Join(t.TempDir(), "log")
	out, err := os.Create(log)
	fixture.Must(t, err)
	defer func() { _ = out.Close() }()
	cmd := exec.CommandContext(t.Context(), binary, "--leader-elect", "--health-probe-bind-address=0")
	cmd.Env = append(os.Environ(), "KUBECONFIG="+kubeconfig)
	cmd.Stdout, cmd.Stderr = out, out
	controller, err := process.Start(cmd)
	fixture.Must(t, err)
	t.Cleanup(controller.Kill)
	fixture.Must(t, wait.PollUntilContextTimeout(t.Context(), 50*time.Millisecond, waitTimeout, true, func(context.Context) (bool, error) {
		text, err := os.ReadFile(log)
		return bytes.Contains(text, []byte("forbidden")), err
	}))
	if !controller.Stop(10 * time.Second) { // the grace period of its pod
		text, _ := os.ReadFile(log)
		t.Errorf("it had to be killed; its log:\n%s", text)
	}
}
