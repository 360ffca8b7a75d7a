package install

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// elsewhere is the namespace in the manual's kustomization.
const elsewhere = "locks"

func copyOfConfig(t *testing.T) (tree string) {
	t.Helper()
	tree = t.TempDir()
	fixture.Must(t, os.CopyFS(filepath.Join(tree, "config"), os.DirFS(filepath.Join(env.Root(t), "config"))))
	return tree
}

// The manual's kustomization, and each copy that users have saved from a release, leaves the old namespace in no policy. The result
// is what the controller expects there.
func TestInstall_KustomizationsForOtherNamespace(t *testing.T) {
	env.RequireMutatingPolicies(t, testEnv.Cluster) // an older kubectl has an older Kustomize
	page := env.Commands(t, "docs/reference/installation.md", "namespace")
	writesCurrent, _, _ := strings.Cut(page, "kubectl apply")
	saved, err := filepath.Abs("testdata/elsewhere-0.20.0.yaml")
	fixture.Must(t, err)
	shipped, err := policy.All(elsewhere)
	fixture.Must(t, err)
	for name, prepare := range map[string]string{"current": writesCurrent, "saved": "mkdir elsewhere\ncp '" + saved + "' elsewhere/kustomization.yaml\n"} {
		for _, base := range []string{"default", "older"} {
			t.Run(name+" on "+base, func(t *testing.T) {
				tree := copyOfConfig(t)
				rendered := testEnv.Shell(t, tree, elsewhere, prepare+"sed -i.bak s,config/default,config/"+base+", elsewhere/kustomization.yaml\nkubectl kustomize elsewhere 2>/dev/null")
				if strings.Contains(rendered, v1alpha1.ControllerNamespace) {
					t.Errorf("the manifests still name %s", v1alpha1.ControllerNamespace)
				}
				expectShippedPolicies(t, rendered, shipped)
			})
		}
	}
}

func expectShippedPolicies(t *testing.T, manifests string, shipped []runtime.Object) {
	t.Helper()
	compared := 0
	for document := range strings.SplitSeq(manifests, "\n---\n") {
		if !strings.Contains(document, "AdmissionPolicy\n") {
			continue
		}
		have, _, err := clientgoscheme.Codecs.UniversalDeserializer().Decode([]byte(document), nil, nil)
		fixture.Must(t, err)
		name := have.(client.Object).GetName()
		for _, want := range shipped {
			if reflect.TypeOf(want) != reflect.TypeOf(have) || want.(client.Object).GetName() != name {
				continue
			}
			compared++
			if fields, err := policy.Differences(want, have, nil); err != nil || len(fields) > 0 {
				t.Errorf("%s differs in %v: %v", name, fields, err)
			}
		}
	}
	if compared == 0 {
		t.Error("the manifests have no policy")
	}
}

// DistLock runs in another namespace, and in only one at a time. It also creates keys there, and serves as a hub.
func TestInstall_OtherNamespace(t *testing.T) {
	env.RequireMutatingPolicies(t, testEnv.Cluster)
	tree := copyOfConfig(t)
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

	work := fixture.In(t, testEnv.Client(), ns)
	work.CreateLock("orders", fixture.Spec(v1alpha1.DistLockSpec{PerKey: true}))
	work.CreateClaim("order", "orders.4711")
	work.AwaitClaim("order", v1alpha1.ReasonGranted)
	expectHubEndsClaim(t, work, controllerConfig)
}

// expectHubEndsClaim checks that the controller grants a member's claim and may delete it, unlike an administrator.
func expectHubEndsClaim(t *testing.T, work fixture.Workspace, controllerConfig *rest.Config) {
	t.Helper()
	work.CreateLock("shared")
	work.Create(&v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Name: "member", Annotations: map[string]string{v1alpha1.ForAnnotation: "Job/shop/invoices"}},
		Spec:       v1alpha1.LockClaimSpec{LockName: "shared"},
	})
	claim := work.AwaitClaim("member", v1alpha1.ReasonGranted)
	if err := testEnv.Client().Delete(t.Context(), claim, client.DryRunAll); !apierrors.IsForbidden(err) {
		t.Errorf("an administrator's deletion of a member's claim got %v", err)
	}
	controller, err := client.New(controllerConfig, client.Options{Scheme: env.Scheme()})
	fixture.Must(t, err)
	fixture.Must(t, controller.Delete(t.Context(), claim))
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
