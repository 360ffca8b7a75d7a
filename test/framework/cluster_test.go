package framework

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Two clusters run concurrently, and stopping them leaves nothing behind.
func TestCluster_TwoConcurrently(t *testing.T) {
	t.Parallel()
	first, second := start(t, cluster.Options{}), shared.Cluster
	makeConfigMap(t, first, "only-here")
	_, err := clientFor(t, second.Config()).CoreV1().ConfigMaps("default").Get(t.Context(), "only-here", metav1.GetOptions{})
	if !apierrors.IsNotFound(err) {
		t.Errorf("the second cluster has an object of the first: error %v", err)
	}

	first.ControllerManager.Kill()
	if err := first.Wait(t.Context()); err == nil || !strings.Contains(err.Error(), "kube-controller-manager has ended") {
		t.Errorf("after its end: got error %v", err)
	}
	fixture.Must(t, first.Stop())
	if _, err := os.Stat(first.Dir()); !os.IsNotExist(err) {
		t.Errorf("the temporary directory still exists: error %v", err)
	}
	for _, part := range []*cluster.Component{first.Etcd, first.APIServer, first.ControllerManager} {
		if syscall.Kill(part.PID(), 0) == nil {
			t.Errorf("%s still runs", part.Name)
		}
	}
	if err := first.Stop(); err != nil {
		t.Errorf("the second Stop: %v", err)
	}
	makeConfigMap(t, second, "still-alive")
}

// The API server keeps its data across a restart.
func TestCluster_RestartKeepsData(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Options{NoControllerManager: true, NoPods: true})
	makeConfigMap(t, c, "kept")
	c.APIServer.Stop()
	if _, err := get(t, c, "kept"); err == nil {
		t.Error("the API server responds after Stop")
	}
	c.Etcd.Kill()
	for _, part := range []*cluster.Component{c.Etcd, c.APIServer} {
		fixture.Must(t, part.Start(t.Context()))
	}
	if _, err := get(t, c, "kept"); err != nil {
		t.Error(err)
	}
}

// Resource versions start at the configured value.
func TestCluster_FirstRevision(t *testing.T) {
	c := start(t, cluster.Options{NoControllerManager: true, NoPods: true, FirstRevision: cluster.Nanoseconds})
	makeConfigMap(t, c, "first")
	first, err := get(t, c, "first")
	fixture.Must(t, err)
	if v, err := strconv.ParseInt(first.ResourceVersion, 10, 64); err != nil || v <= cluster.Nanoseconds || v > cluster.Nanoseconds+1_000_000 {
		t.Errorf("the resourceVersion is %s", first.ResourceVersion)
	}
}

// Service addresses are on loopback. Otherwise the API server could call webhooks on another machine.
func TestCluster_ServicesHaveLocalAddresses(t *testing.T) {
	service, err := clientset.CoreV1().Services(metav1.NamespaceDefault).Create(t.Context(), &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "webhook-"}, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 443}}},
	}, metav1.CreateOptions{})
	fixture.Must(t, err)
	if ip := net.ParseIP(service.Spec.ClusterIP); !ip.IsLoopback() {
		t.Errorf("a Service has the address %s", service.Spec.ClusterIP)
	}
}

// A suspended API server does not respond until it resumes.
func TestCluster_SuspendedAPIServer(t *testing.T) {
	c := shared.Cluster
	fixture.Must(t, c.APIServer.Pause())
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := clientFor(t, c.Config()).Discovery().RESTClient().Get().AbsPath("/readyz").Do(ctx).Error(); ctx.Err() == nil {
		t.Errorf("it responded: %v", err)
	}
	fixture.Must(t, c.APIServer.Resume())
	if err := c.APIServer.Start(t.Context()); err != nil {
		t.Error(err)
	}
}

// A service account has only its own permissions.
func TestCluster_ServiceAccountPermissions(t *testing.T) {
	t.Parallel()
	c := shared.Cluster
	config, err := c.ServiceAccountConfig(t.Context(), "default", "default")
	fixture.Must(t, err)
	wantIdentity(t, config, "system:serviceaccount:default:default")

	path, err := c.ServiceAccountKubeconfig(t.Context(), "default", "default")
	fixture.Must(t, err)
	if config, err = clientcmd.BuildConfigFromFlags("", path); err != nil {
		t.Fatal(err)
	}
	wantIdentity(t, config, "system:serviceaccount:default:default")

	_, err = clientFor(t, config).CoreV1().Secrets("default").List(t.Context(), metav1.ListOptions{})
	if !apierrors.IsForbidden(err) {
		t.Errorf("listing secrets: got error %v, want Forbidden", err)
	}
	if _, err := c.ServiceAccountConfig(t.Context(), "default", "nobody"); !apierrors.IsNotFound(err) {
		t.Errorf("for a missing account: got error %v, want NotFound", err)
	}
}

// A failed kubectl command reports its error.
func TestCluster_KubectlErrors(t *testing.T) {
	t.Parallel()
	c := shared.Cluster
	out, err := c.Kubectl(t.Context(), "version", "-o", "json")
	if err != nil || !strings.Contains(string(out), `"gitVersion"`) {
		t.Errorf("kubectl version: error %v, output %s", err, out)
	}
	if _, err := c.Kubectl(t.Context(), "get", "unheard-of"); err == nil || !strings.Contains(err.Error(), "unheard-of") {
		t.Errorf("got error %v", err)
	}
}

// A deleted namespace is removed with all its objects.
func TestCluster_NamespaceDeletion(t *testing.T) {
	t.Parallel()
	c := shared.Cluster
	api := clientFor(t, c.Config()).CoreV1()
	if _, err := api.Namespaces().Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "gone"}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "pod"},
		// With a longer grace period, the namespace controller would wait for half of it before retrying.
		Spec: corev1.PodSpec{TerminationGracePeriodSeconds: ptr.To(int64(1)), Containers: []corev1.Container{{Name: "c", Image: "i", Command: []string{"sleep", "600"}}}},
	}
	if _, err := api.Pods("gone").Create(t.Context(), pod, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	fixture.Must(t, api.Namespaces().Delete(t.Context(), "gone", metav1.DeleteOptions{}))
	err := wait.PollUntilContextTimeout(t.Context(), 50*time.Millisecond, time.Minute, true, func(ctx context.Context) (bool, error) {
		_, err := api.Namespaces().Get(ctx, "gone", metav1.GetOptions{})
		return apierrors.IsNotFound(err), nil
	})
	if err != nil {
		t.Error(err)
	}
}

// A failed start reports the reason and leaves nothing behind.
func TestCluster_FailedStart(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	_, err := cluster.Start(t.Context(), cluster.Options{APIServerArgs: []string{"--no-such-flag"}})
	if err == nil || !strings.Contains(err.Error(), "no-such-flag") {
		t.Errorf("got error %v, want one that names the flag", err)
	}
	if left, _ := filepath.Glob(filepath.Join(os.TempDir(), "*")); left != nil {
		t.Errorf("left behind: %v", left)
	}
	if _, err := cluster.Start(t.Context(), cluster.Options{Assets: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "kube-apiserver") {
		t.Errorf("with an empty directory of assets: got error %v", err)
	}
}

func start(t *testing.T, o cluster.Options) *cluster.Cluster {
	t.Helper()
	c, err := cluster.Start(t.Context(), o)
	fixture.Must(t, err)
	t.Cleanup(func() {
		if err := c.Stop(); err != nil {
			t.Error(err)
		}
	})
	return c
}

func clientFor(t *testing.T, config *rest.Config) kubernetes.Interface {
	t.Helper()
	c, err := kubernetes.NewForConfig(config)
	fixture.Must(t, err)
	return c
}

func makeConfigMap(t *testing.T, c *cluster.Cluster, name string) {
	t.Helper()
	_, err := clientFor(t, c.Config()).CoreV1().ConfigMaps("default").
		Create(t.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{})
	fixture.Must(t, err)
}

func get(t *testing.T, c *cluster.Cluster, name string) (*corev1.ConfigMap, error) {
	t.Helper()
	return clientFor(t, c.Config()).CoreV1().ConfigMaps("default").Get(t.Context(), name, metav1.GetOptions{})
}

func wantIdentity(t *testing.T, config *rest.Config, want string) {
	t.Helper()
	review, err := clientFor(t, config).AuthenticationV1().SelfSubjectReviews().
		Create(t.Context(), &authenticationv1.SelfSubjectReview{}, metav1.CreateOptions{})
	fixture.Must(t, err)
	if got := review.Status.UserInfo.Username; got != want {
		t.Errorf("acts as %s, want %s", got, want)
	}
}
