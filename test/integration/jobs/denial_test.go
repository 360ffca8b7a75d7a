package jobs

import (
	"context"
	"encoding/pem"
	"net/http/httptest"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A denial without a status code, as Kyverno sends it, reaches the controller as HTTP 400.
func TestJobStart_WebhookDeniesWithoutStatusCode(t *testing.T) {
	const reason = "the label team is required"
	ns := withLedger(t)
	server := httptest.NewTLSServer(&admission.Webhook{Handler: admission.HandlerFunc(func(context.Context, admission.Request) admission.Response {
		return admission.Response{AdmissionResponse: admissionv1.AdmissionResponse{Result: &metav1.Status{Message: reason}}}
	})})
	defer server.Close()
	denier := &admissionregistrationv1.ValidatingWebhookConfiguration{ObjectMeta: metav1.ObjectMeta{Name: ns}, Webhooks: []admissionregistrationv1.ValidatingWebhook{{
		Name: "deny.example.com", AdmissionReviewVersions: []string{"v1"}, SideEffects: new(admissionregistrationv1.SideEffectClassNone),
		NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: ns}},
		ClientConfig: admissionregistrationv1.WebhookClientConfig{
			URL: &server.URL, CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
		},
		Rules: []admissionregistrationv1.RuleWithOperations{{
			Operations: []admissionregistrationv1.OperationType{admissionregistrationv1.Update},
			Rule:       admissionregistrationv1.Rule{APIGroups: []string{"batch"}, APIVersions: []string{"v1"}, Resources: []string{"jobs"}},
		}},
	}}}
	release := hold(t, ns, "ledger")
	job := jobOn(t, ns, "work", "true")
	fixture.Must(t, admin.Create(t.Context(), denier))
	defer func() { fixture.Must(t, admin.Delete(t.Context(), denier)) }()
	fixture.Must(t, fixture.Poll(t.Context(), func(ctx context.Context) (bool, error) {
		return admin.Patch(ctx, job, client.MergeFrom(job), client.DryRunAll) != nil, nil
	}))
	release()
	fixture.AwaitAny(t, admin, ns, "as expected", func(e *eventsv1.Event) bool {
		return e.Reason == "JobUpdateRefused" && strings.Contains(e.Note, reason)
	})
}
