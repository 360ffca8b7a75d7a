package examples

import (
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func TestLeaderTraffic_PageShowsProgram(t *testing.T) {
	program, err := os.ReadFile("leader-traffic/route.go")
	fixture.Must(t, err)
	if !strings.Contains(string(program), firstBlock(t, "leader-traffic.md", "go")) {
		t.Error("the page's code is not part of the example")
	}
}

// trafficNamespace is a namespace with the manifests of the page on sending traffic to the leader.
type trafficNamespace struct {
	*testing.T
	ns string
}

func newTrafficNamespace(t *testing.T) trafficNamespace {
	t.Helper()
	n := trafficNamespace{T: t, ns: testEnv.Namespace(t)}
	n.submit("apply", "leader-traffic.md")
	n.submit("apply", "leader-election.md")
	return n
}

// submit passes a page's manifest to a kubectl command.
func (n trafficNamespace) submit(command, page string) {
	n.Helper()
	testEnv.Shell(n.T, n.TempDir(), n.ns, "kubectl "+command+" -f - <<'EOF'\n"+firstBlock(n.T, page, "yaml")+"EOF")
}

// startReplica creates an idle pod, and runs the example in its name, with the page's permissions.
func (n trafficNamespace) startReplica(pod string) (awaitLog func(pattern string) []string) {
	n.Helper()
	return startLogged(n.T, n.newReplica(pod))
}

// newReplica is startReplica without starting the process.
func (n trafficNamespace) newReplica(pod string) *exec.Cmd {
	n.Helper()
	kubectlIn(n.T, n.ns, "run", pod, "--image=example.com/worker:1", `--overrides={"spec": {"serviceAccountName": "worker"}}`, "--command", "--", "sleep", "3600")
	kubeconfig, err := testEnv.ServiceAccountKubeconfig(n.Context(), n.ns, "worker")
	fixture.Must(n, err)
	cmd := in(n.T, n.ns, "leader-traffic")
	cmd.Env = append(cmd.Env, "KUBECONFIG="+kubeconfig, "POD_NAMESPACE="+n.ns, "POD_NAME="+pod, "ADDRESS=127.0.0.1:0")
	return cmd
}

// selected returns the names of the pods that the Service selects.
func (n trafficNamespace) selected() string {
	n.Helper()
	var service corev1.Service
	fixture.Must(n, testEnv.Client().Get(n.Context(), client.ObjectKey{Namespace: n.ns, Name: "worker"}, &service))
	if len(service.Spec.Selector) == 0 {
		return ""
	}
	var pods corev1.PodList
	fixture.Must(n, testEnv.Client().List(n.Context(), &pods, client.InNamespace(n.ns), client.MatchingLabels(service.Spec.Selector)))
	var names []string
	for _, pod := range pods.Items {
		names = append(names, pod.Name)
	}
	return strings.Join(names, " ")
}

func (n trafficNamespace) awaitSelected(pod string) {
	n.Helper()
	fixture.Until(n, "the Service selects only "+pod, func() bool { return n.selected() == pod })
}

// responseFrom sends a request, and keeps the connection open for the next one.
func responseFrom(address string) (string, error) {
	response, err := http.Get("http://" + address)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// The Service follows the leader, and the former leader no longer answers on an open connection.
func TestLeaderTraffic_Failover(t *testing.T) {
	t.Parallel()
	n := newTrafficNamespace(t)
	awaitLog := n.startReplica("worker-a")
	address := awaitLog("listening on (.*)\n")[1]
	n.awaitSelected("worker-a")
	if got, err := responseFrom(address); !strings.HasPrefix(got, "worker-a leads") {
		t.Fatalf("the leader responds with %q: %v", got, err)
	}
	n.startReplica("worker-b")
	fixture.In(t, testEnv.Client(), n.ns).AwaitLock("worker", "with a standby", func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == 1 })

	testEnv.Shell(t, t.TempDir(), n.ns, "kubectl distlock revoke worker")
	n.awaitSelected("worker-b")
	if got, err := responseFrom(address); err == nil {
		t.Errorf("the former leader responds with %q", got)
	}
}

// A revoked leader exits if a request does not end in time, because closing a connection does not stop its handler.
func TestLeaderTraffic_ExitsIfRequestOutlastsHold(t *testing.T) {
	t.Parallel()
	n := newTrafficNamespace(t)
	leader := n.newReplica("worker-a")
	awaitLog := startLogged(t, leader)
	connection, err := net.Dial("tcp", awaitLog("listening on (.*)\n")[1])
	fixture.Must(t, err)
	defer func() { _ = connection.Close() }()
	_, err = io.WriteString(connection, "POST / HTTP/1.1\r\nHost: worker\r\nContent-Length: 1\r\n\r\n") // the body never arrives
	fixture.Must(t, err)
	n.awaitSelected("worker-a")
	testEnv.Shell(t, t.TempDir(), n.ns, "kubectl distlock revoke worker")
	awaitLog("exiting to stop the remaining requests")
	expectFatalExit(t, leader)
}

// Applying the Service's manifest keeps the selection, and the leader restores it after the Service was replaced.
func TestLeaderTraffic_ManifestAppliedAgain(t *testing.T) {
	t.Parallel()
	n := newTrafficNamespace(t)
	n.startReplica("worker-a")
	n.awaitSelected("worker-a")
	for _, command := range []string{"apply", "apply --server-side", "apply --server-side --force-conflicts --field-manager=gitops"} {
		n.submit(command, "leader-traffic.md")
		if got := n.selected(); got != "worker-a" {
			t.Fatalf("after kubectl %s, the Service selects %q", command, got)
		}
	}
	n.submit("replace", "leader-traffic.md")
	n.awaitSelected("worker-a")
}

// A replica that believes that it is leading cannot change a Service that has seen a later token.
func TestLeaderTraffic_StaleToken(t *testing.T) {
	t.Parallel()
	n := newTrafficNamespace(t)
	kubectlIn(t, n.ns, "annotate", "service", "worker", v1alpha1.FenceAnnotation+"=1000000000000")
	awaitLog := n.startReplica("worker-a")
	awaitLog("stale fencing token")
	if got := n.selected(); got != "" {
		t.Errorf("the Service selects %q", got)
	}
}
