package recovery

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// writeTimes is how long a neighbor's write occupies a seat, by kind. A webhook makes the writes slow, so that a flood
// takes the API server's seats without taking the test machine's CPU time.
var writeTimes = map[string]time.Duration{"ConfigMap": 5 * time.Second, "LockClaim": 250 * time.Millisecond}

const neighborCount = 20

// neighbors are the service accounts of another tenant.
type neighbors struct {
	namespace string
	clients   [neighborCount][]client.Client // of each account, one per server
}

func newNeighbors(t *testing.T, p *controlPlane) *neighbors {
	t.Helper()
	n := &neighbors{namespace: p.Namespace(t)}
	slowDownWrites(t, p, n.namespace)
	for i := range n.clients {
		account := fmt.Sprint("neighbor-", i)
		p.newAccount(t, n.namespace, account, "edit", "distlock-holder-role")
		for _, url := range p.urls {
			config := p.config(t, n.namespace, account, url)
			config.Proxy = http.ProxyFromEnvironment // keeps client-go from sharing the connection
			c, err := client.New(config, client.Options{Scheme: env.Scheme(), Mapper: p.Client().RESTMapper()})
			fixture.Must(t, err)
			n.clients[i] = append(n.clients[i], c)
		}
	}
	return n
}

// floodWorkloadLow has all other neighbors write 12 ConfigMaps at a time to each server.
func (n *neighbors) floodWorkloadLow(t *testing.T) (stop func()) {
	t.Helper()
	return flood(t, n.clients[1:], 12, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: n.namespace, Name: "any"}})
}

// floodLockLevel has one neighbor write 250 LockClaims at a time to each server.
func (n *neighbors) floodLockLevel(t *testing.T) (stop func()) {
	t.Helper()
	return flood(t, n.clients[:1], 250, &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: n.namespace, Name: "any"}, Spec: v1alpha1.LockClaimSpec{LockName: "any"},
	})
}

// flood repeats dry runs of a creation until stop is called, which fails the test unless they had to wait for seats.
func flood(t *testing.T, accounts [][]client.Client, concurrency int, o client.Object) (stop func()) {
	t.Helper()
	kind, err := accounts[0][0].GroupVersionKindFor(o)
	fixture.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	var served, queued atomic.Int64
	write := func(c client.Client) {
		for faults.Pause(ctx, workInterval) {
			began := time.Now()
			if c.Create(ctx, o.DeepCopyObject().(client.Object), client.DryRunAll) != nil {
				continue
			}
			served.Add(1)
			if time.Since(began) > 2*writeTimes[kind.Kind] {
				queued.Add(1)
			}
		}
	}
	for _, clients := range accounts {
		for _, c := range clients {
			for range concurrency {
				writers.Go(func() { write(c) })
			}
		}
	}
	return func() {
		cancel()
		writers.Wait()
		t.Logf("of %d writes of a %s, %d waited for longer than they ran", served.Load(), kind.Kind, queued.Load())
		if queued.Load() == 0 {
			t.Errorf("the flood of %ss has saturated nothing", kind.Kind)
		}
	}
}

// slowDownWrites installs a webhook that admits a namespace's objects after their writeTimes.
func slowDownWrites(t *testing.T, p *controlPlane, namespace string) {
	t.Helper()
	webhook := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		faults.Pause(r.Context(), writeTimes[review.Request.Kind.Kind])
		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true}
		_ = json.NewEncoder(w).Encode(review) // the flood may have ended
	}))
	webhook.EnableHTTP2 = true
	webhook.Config.ErrorLog = log.New(io.Discard, "", 0)
	webhook.StartTLS()
	t.Cleanup(webhook.Close)
	fixture.Must(t, p.Client().Create(t.Context(), &admissionregistrationv1.ValidatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "slow-writes"},
		Webhooks: []admissionregistrationv1.ValidatingWebhook{{
			Name: "slow.example.com",
			ClientConfig: admissionregistrationv1.WebhookClientConfig{
				URL: &webhook.URL, CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: webhook.Certificate().Raw}),
			},
			Rules: []admissionregistrationv1.RuleWithOperations{{
				Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Create},
				Rule:       admissionregistrationv1.Rule{APIGroups: []string{"*"}, APIVersions: []string{"*"}, Resources: []string{"configmaps", "lockclaims"}},
			}},
			NamespaceSelector:       &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: namespace}},
			SideEffects:             new(admissionregistrationv1.SideEffectClassNone),
			AdmissionReviewVersions: []string{"v1"},
		}},
	}))
}
