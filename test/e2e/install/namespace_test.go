package install

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// DistLock runs in another namespace, and in only one at a time.
func TestInstall_OtherNamespace(t *testing.T) {
	env.RequireMutatingPolicies(t, testEnv.Cluster)
	const elsewhere = "locks" // as the page says
	tree := t.TempDir()
	fixture.Must(t, os.CopyFS(filepath.Join(tree, "config"), os.DirFS(filepath.Join(env.Root(t), "config"))))
	create(t, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: elsewhere}})
	commands := env.Commands(t, "docs/reference/installation.md", "namespace")
	testEnv.Shell(t, tree, elsewhere, strings.Replace(commands, "../config/default", "../config/default, ../config/priority-level", 1))
	fixture.Must(t, testEnv.AwaitPolicies(t.Context()))
	t.Cleanup(func() { fixture.Must(t, testEnv.Install(context.WithoutCancel(t.Context()), env.Root(t))) }) // for the other tests

	controllerConfig, err := testEnv.ServiceAccountConfig(t.Context(), elsewhere, v1alpha1.ControllerServiceAccount)
	fixture.Must(t, err)
	awaitLevel(t, controllerConfig, http.MethodGet, "/apis/batch/v1/namespaces/shop/jobs/any", "distlock")

	awaitPermissions(t, v1alpha1.ControllerNamespace, false)
	old := startController(t, v1alpha1.ControllerNamespace)
	if log := old.Log(); !strings.Contains(log, "installed in another namespace") {
		t.Errorf("the controller of the old namespace does not explain its missing permissions:\n%s", log)
	}
	fixture.Must(t, old.Stop())
	testEnv.Shell(t, tree, elsewhere, "kubectl create clusterrolebinding second --clusterrole=distlock-manager-role --serviceaccount=distlock-system:distlock-controller-manager")
	awaitPermissions(t, v1alpha1.ControllerNamespace, true)
	if log := startController(t, v1alpha1.ControllerNamespace).Log(); !strings.Contains(log, "system:serviceaccount:locks:distlock-controller-manager") {
		t.Errorf("the controller of a second installation does not name the account that may start Jobs:\n%s", log)
	}
	ns := testEnv.Namespace(t)
	create(t, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "ledger"}})
	create(t, fixture.Job(ns, "turn", "ledger"))
	controller := startController(t, elsewhere)
	get(t, ns, "turn", fixture.Running)
	if controller.Process().Exited() {
		t.Errorf("it has ended:\n%s", controller.Log())
	}
}

// awaitPermissions waits until the controller's permissions in a namespace are granted or withdrawn.
func awaitPermissions(t *testing.T, namespace string, want bool) {
	t.Helper()
	config, err := testEnv.ServiceAccountConfig(t.Context(), namespace, v1alpha1.ControllerServiceAccount)
	fixture.Must(t, err)
	account, err := client.New(config, client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	fixture.Must(t, fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		err := account.List(ctx, &v1alpha1.DistLockList{})
		return (err == nil) == want, nil
	}))
}

// startController starts the controller with the service account of a namespace. It returns when the controller has
// begun to work, has reported that it lacks permissions, or has ended.
func startController(t *testing.T, namespace string) *faults.Replica {
	t.Helper()
	kubeconfig, err := testEnv.ServiceAccountKubeconfig(t.Context(), namespace, v1alpha1.ControllerServiceAccount)
	fixture.Must(t, err)
	r := faults.StartReplica(t, testEnv.Cluster, faults.ReplicaOptions{Kubeconfig: kubeconfig, Once: true})
	fixture.Until(t, "the controller leads or has ended", func() bool {
		return r.Process().Exited() || strings.Contains(r.Log(), "uccessfully acquired lease") || strings.Contains(r.Log(), "lacks permissions")
	})
	return r
}

// If the kubeconfig is missing, the controller's error includes its path.
func TestController_MissingKubeconfig(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	cmd := exec.CommandContext(t.Context(), env.BuildController(t))
	cmd.Env = append(os.Environ(), "KUBECONFIG="+missing)
	out, err := cmd.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "no kubeconfig found: looked for "+missing) {
		t.Errorf("error %v, says %s", err, out)
	}
}
