package restart_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A replica that starts during an outage is alive but not ready, and serves locks once the API server is back.
func TestOutage_ReplicaWaitsForAPIServer(t *testing.T) {
	ns := controlPlane.Namespace(t)
	in := fixture.In(t, controlPlane.Client(), ns)
	in.CreateLock("ledger")
	in.CreateClaim("waiter", "ledger")
	kubeconfig, err := controlPlane.ServiceAccountKubeconfig(t.Context(), v1alpha1.ControllerNamespace, v1alpha1.ControllerServiceAccount)
	fixture.Must(t, err)

	controlPlane.APIServer.Kill()
	r := faults.StartReplica(t, controlPlane.Cluster, faults.ReplicaOptions{Kubeconfig: kubeconfig, Once: true, Flags: []string{env.WithoutWebhook}})
	fixture.Until(t, "the replica has retried or exited", func() bool {
		return strings.Count(r.Log(), "connection refused") > 2 || r.Process().Exited()
	})
	if alive, ready := probe(t, r, "/healthz"), probe(t, r, "/readyz"); !alive || ready {
		t.Errorf("during the outage, the replica is alive: %t, and ready: %t", alive, ready)
	}
	fixture.Must(t, controlPlane.APIServer.Start(t.Context()))

	fixture.Until(t, "the replica is ready or has exited", func() bool { return probe(t, r, "/readyz") || r.Process().Exited() })
	if r.Process().Exited() {
		t.Fatal("the replica has exited")
	}
	in.AwaitClaim("waiter", v1alpha1.ReasonGranted)
}

func probe(t *testing.T, r *faults.Replica, path string) bool {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+r.Probes+path, http.NoBody)
	fixture.Must(t, err)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	fixture.Must(t, response.Body.Close())
	return response.StatusCode == http.StatusOK
}
