package chart

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/config/policy"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

func webhookConfiguration() *admissionregistrationv1.MutatingWebhookConfiguration {
	return &admissionregistrationv1.MutatingWebhookConfiguration{ObjectMeta: metav1.ObjectMeta{Name: policy.WebhookName}}
}

func (s helmCluster) patchWebhook(name, fields string) {
	s.t.Helper()
	patch := fmt.Appendf(nil, `{"webhooks": [{"name": %q, %s}]}`, name, fields)
	fixture.Must(s.t, s.admin.Patch(s.t.Context(), webhookConfiguration(), client.RawPatch(types.StrategicMergePatchType, patch)))
}

// routeWebhook sends a webhook's calls to a loopback address, because Services do not work here.
func (s helmCluster) routeWebhook(name, address string) {
	s.t.Helper()
	path := policy.WebhookPath("distlock-" + strings.TrimSuffix(name, ".distlock.dev"))
	s.patchWebhook(name, fmt.Sprintf(`"clientConfig": {"service": null, "url": %q}`, "https://"+address+path))
}

// routeWebhooks sends all calls to a controller, and returns once Jobs are gated. The webhook that AwaitGate calls comes last.
func (s helmCluster) routeWebhooks(to controllerPod) {
	s.t.Helper()
	shipped, err := policy.Webhooks(system)
	fixture.Must(s.t, err)
	for _, w := range shipped.Webhooks {
		if w.Name != jobsWebhook {
			s.routeWebhook(w.Name, to.webhookAddress)
		}
	}
	s.routeWebhook(jobsWebhook, to.webhookAddress)
	fixture.Must(s.t, s.AwaitGate(s.t.Context()))
}

const jobsWebhook = "gate-jobs.distlock.dev"

// webhookKey returns the webhook's only certificate, with its key.
func (s helmCluster) webhookKey() tls.Certificate {
	s.t.Helper()
	secret := &corev1.Secret{}
	fixture.Must(s.t, s.admin.Get(s.t.Context(), client.ObjectKey{Namespace: system, Name: policy.WebhookName}, secret))
	byExtension := map[string][]byte{}
	for name, content := range secret.Data {
		byExtension[filepath.Ext(name)] = content
	}
	key, err := tls.X509KeyPair(byExtension[".crt"], byExtension[".key"])
	fixture.Must(s.t, err)
	return key
}

// trustsWebhookKey reports whether the API server sends a Job to a server that has a key. Afterwards, the controller
// gets the calls again.
func (s helmCluster) trustsWebhookKey(key tls.Certificate, controller controllerPod) bool {
	s.t.Helper()
	var called atomic.Bool
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { called.Store(true) }))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{key}, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	defer server.Close()
	s.routeWebhook(jobsWebhook, server.Listener.Addr().String())
	fixture.Must(s.t, fixture.Poll(s.t.Context(), func(ctx context.Context) (bool, error) {
		err := s.admin.Create(ctx, job("probe"), client.DryRunAll)
		isRejected := err != nil && strings.Contains(err.Error(), "x509")
		return called.Load() || isRejected, nil
	}))
	s.routeWebhooks(controller)
	return called.Load()
}
