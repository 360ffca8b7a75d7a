package inspect

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	batchv1 "k8s.io/client-go/kubernetes/typed/batch/v1"
	"k8s.io/client-go/rest"
)

// The error page of a proxy is shown as its status line, and a message in plain text as it is.
func TestExplainOutage_ResponseOfProxy(t *testing.T) {
	for body, want := range map[string]string{
		"<html><head><title>502 Bad Gateway</title></head><body>nginx</body></html>": "responded with 502 Bad Gateway",
		"upstream connect error": "upstream connect error",
	} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", http.DetectContentType([]byte(body)))
			w.WriteHeader(http.StatusBadGateway)
			_, _ = w.Write([]byte(body))
		}))
		_, err := batchv1.NewForConfigOrDie(&rest.Config{Host: proxy.URL}).Jobs("billing").List(t.Context(), metav1.ListOptions{})
		proxy.Close()
		if said := ExplainOutage(err).Error(); !strings.Contains(said, want) || strings.Contains(said, "html") {
			t.Errorf("the error is %q, want %q", said, want)
		}
	}
}
