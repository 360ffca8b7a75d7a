package recovery

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// controlPlane has two API servers behind a balancer, for the controller and its clients. The Env's own API server has
// no faults. It lets the checkers see every stored version, and keeps the Job controller's recovery out of the figures.
type controlPlane struct {
	*env.Env
	servers [2]*server
	// urls are the balancer's addresses. Each prefers the server with its index, so that a fault hits known connections.
	urls     [2]string
	replicas []*faults.Replica
}

// withSixtySeats shrinks the API servers to a tenth of the default, so that a small flood saturates them.
func withSixtySeats(o *cluster.Options) {
	o.APIServerArgs = []string{"--max-requests-inflight=40", "--max-mutating-requests-inflight=20"}
}

func startControlPlane(t *testing.T) *controlPlane {
	t.Helper()
	p := &controlPlane{Env: env.New(t, env.Pods, withSixtySeats)}
	if !*withoutLevel {
		_, err := p.Kubectl(t.Context(), "apply", "--server-side", "-k", filepath.Join(env.Root(t), "config", "priority-level"))
		fixture.Must(t, err)
	}
	for i := range p.servers {
		component, config, err := p.NewAPIServer(t.Context(), fmt.Sprint("balanced-", i), p.EtcdURL())
		fixture.Must(t, err)
		t.Cleanup(component.Kill)
		fixture.Must(t, component.Start(t.Context()))
		p.servers[i] = &server{Component: component, address: strings.TrimPrefix(config.Host, "https://")}
	}
	p.urls = [2]string{balance(t, p.servers[0], p.servers[1]), balance(t, p.servers[1], p.servers[0])}
	return p
}

// startReplicas runs one replica per server, and restarts each as a kubelet would.
func (p *controlPlane) startReplicas(t *testing.T) {
	t.Helper()
	for i, url := range p.urls {
		r, err := faults.NewReplica(t.Context(), p.Cluster, faults.ReplicaOptions{
			Name:       fmt.Sprint("replica-", i),
			Kubeconfig: p.kubeconfig(t, v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount, url),
			Flags:      []string{env.WithoutWebhook},
		})
		fixture.Must(t, err)
		r.RestartDelay = wait.Backoff{Duration: 10 * time.Second, Factor: 2, Steps: 6, Cap: 5 * time.Minute}.DelayFunc()
		fixture.Must(t, r.Start(t.Context()))
		t.Cleanup(func() {
			fixture.Must(t, r.Stop())
			t.Logf("%s was restarted %d times", r.Name, r.Ended())
			for _, line := range r.Panics() {
				t.Error(line)
			}
		})
		p.replicas = append(p.replicas, r)
		_, err = faults.AwaitLeader(t.Context(), p.replicas)
		fixture.Must(t, err)
	}
}

// kubeconfig returns the path of a kubeconfig for a service account and a server.
func (p *controlPlane) kubeconfig(t *testing.T, namespace, account, url string) string {
	t.Helper()
	direct, err := p.ServiceAccountKubeconfig(t.Context(), namespace, account)
	fixture.Must(t, err)
	k, err := clientcmd.LoadFromFile(direct)
	fixture.Must(t, err)
	for _, c := range k.Clusters {
		c.Server = url
	}
	path := filepath.Join(t.TempDir(), "kubeconfig")
	fixture.Must(t, clientcmd.WriteToFile(*k, path))
	return path
}

// newAccount creates a service account with cluster roles in its namespace.
func (p *controlPlane) newAccount(t *testing.T, namespace, name string, roles ...string) {
	t.Helper()
	in := fixture.In(t, p.Client(), namespace)
	in.Create(&corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: name}})
	for _, role := range roles {
		in.Create(&rbacv1.RoleBinding{
			ObjectMeta: metav1.ObjectMeta{Name: name + "-" + role},
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: namespace, Name: name}},
		})
	}
}

// config returns the configuration for a service account and a server.
func (p *controlPlane) config(t *testing.T, namespace, account, url string) *rest.Config {
	t.Helper()
	config, err := p.ServiceAccountConfig(t.Context(), namespace, account)
	fixture.Must(t, err)
	config.Host = url
	config.QPS = -1
	return config
}

// silence freezes a server. Its connections stay open, and new ones reach the other server.
func (p *controlPlane) silence(t *testing.T, s *server) {
	t.Helper()
	s.drained.Store(true)
	fixture.Must(t, s.Pause())
	faults.Pause(t.Context(), silence)
	fixture.Must(t, s.Resume())
	fixture.Must(t, s.Start(t.Context())) // waits until it is ready
	s.drained.Store(false)
}

// restart drains a server, and restarts it gracefully.
func (p *controlPlane) restart(t *testing.T, s *server) {
	t.Helper()
	s.drained.Store(true)
	s.Stop()
	fixture.Must(t, s.Start(t.Context()))
	s.drained.Store(false)
}

// stopAll kills both servers, and returns when one is ready again. That server gets requests while it is starting, as
// the only API server of a cluster does.
func (p *controlPlane) stopAll(t *testing.T) (back time.Time) {
	t.Helper()
	for _, s := range p.servers {
		s.Kill()
	}
	faults.Pause(t.Context(), outage)
	for _, r := range p.replicas {
		if !r.Process().Exited() && !isAlive(t, r) {
			t.Errorf("%s fails its liveness probe during the outage", r.Name)
		}
	}
	fixture.Must(t, p.servers[0].Start(t.Context()))
	return time.Now()
}

func isAlive(t *testing.T, r *faults.Replica) bool {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+r.Probes+"/healthz", http.NoBody)
	fixture.Must(t, err)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	fixture.Must(t, response.Body.Close())
	return response.StatusCode == http.StatusOK
}
