package framework

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Like a kubelet, the runner resends a phase that admission has changed.
func TestPodRunner_ResendsAChangedPhase(t *testing.T) {
	t.Parallel()
	var phases []corev1.PodPhase
	var mu sync.Mutex
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		var pod corev1.Pod
		if err := errors.Join(json.NewDecoder(r.Body).Decode(&review), json.Unmarshal(review.Request.Object.Raw, &pod)); err != nil {
			t.Error(err)
		}
		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true}
		mu.Lock()
		defer mu.Unlock()
		if phases = append(phases, pod.Status.Phase); pod.Status.Phase == corev1.PodSucceeded {
			review.Response.Patch, review.Response.PatchType = []byte(`[{"op": "add", "path": "/status/phase", "value": "Failed"}]`), new(admissionv1.PatchTypeJSONPatch)
		}
		_ = json.NewEncoder(w).Encode(review)
	}))
	defer server.Close()
	labels, done := map[string]string{"test": "resend"}, filepath.Join(t.TempDir(), "done")
	_, err := clientset.AdmissionregistrationV1().MutatingWebhookConfigurations().Create(t.Context(), &admissionregistrationv1.MutatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: "resend"},
		Webhooks: []admissionregistrationv1.MutatingWebhook{{
			Name: "resend.example.com", AdmissionReviewVersions: []string{"v1"}, SideEffects: new(admissionregistrationv1.SideEffectClassNone),
			ObjectSelector: &metav1.LabelSelector{MatchLabels: labels},
			ClientConfig:   admissionregistrationv1.WebhookClientConfig{URL: &server.URL, CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})},
			Rules: []admissionregistrationv1.RuleWithOperations{{
				Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Update},
				Rule:       admissionregistrationv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"pods/status"}},
			}},
		}},
	}, metav1.CreateOptions{})
	fixture.Must(t, err)
	count := func(phase corev1.PodPhase) int {
		mu.Lock()
		defer mu.Unlock()
		return len(slices.DeleteFunc(slices.Clone(phases), func(p corev1.PodPhase) bool { return p != phase }))
	}
	pod := run(t, container("main", "sh", "-c", `until [ -e "$0" ]; do sleep 0.05; done`, done), func(p *corev1.Pod) { p.Labels = labels })
	fixture.Must(t, fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		_, err := clientset.CoreV1().Pods(pod.Namespace).Patch(ctx, pod.Name, types.MergePatchType, []byte("{}"), metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}, "status")
		return count(corev1.PodRunning) > 0, err
	}))
	fixture.Must(t, os.WriteFile(done, nil, 0o600))
	fixture.Until(t, "Succeeded was sent twice", func() bool { return count(corev1.PodSucceeded) == 2 })
}
