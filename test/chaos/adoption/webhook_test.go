package adoption

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A webhook replica stays ready on managed clusters and during upgrades.
func TestWebhook_StaysReady(t *testing.T) {
	e := env.New(t)
	e.StopGate()
	s := inNamespace(t, e, metav1.NamespaceDefault)
	older, err := e.NeedsWebhook()
	fixture.Must(t, err)
	if !older {
		s.kubectl("delete", "mutatingadmissionpolicybindings", "--all")
		fixture.Must(t, e.InstallFrom(t.Context(), filepath.Join(env.Root(t), "config", "older")))
	}
	s.kubectl("patch", "mutatingwebhookconfiguration", "distlock-gate", `-p={"webhooks": [{"name": "gate-jobs.distlock.dev", "namespaceSelector":
		{"matchExpressions": [{"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": ["kube-system"]}]}}]}`)
	m := s.startManager()
	m.untilReadyz("policies", http.StatusOK, "")
	fixture.Must(t, e.AwaitGate(t.Context()))
	if log := m.Log(); strings.Contains(log, "may start without their lock") {
		t.Errorf("the selector is reported as a fault:\n%s", log)
	}
	excluded := fixture.Job(metav1.NamespaceSystem, "job", "ledger")
	if err := e.Client().Create(t.Context(), excluded, client.DryRunAll); err == nil || !strings.Contains(err.Error(), "scope of DistLock") {
		t.Errorf("a Job in an excluded namespace: %v", err)
	}

	s.kubectl("patch", "validatingadmissionpolicy", "distlock-guard-keys", "--type=json", `-p=[{"op": "add", "path": "/spec/validations/0/message", "value": "newer"}]`)
	m.untilLogged("distlock-guard-keys does not match this version")
	m.untilReadyz("policies", http.StatusOK, "")
}
