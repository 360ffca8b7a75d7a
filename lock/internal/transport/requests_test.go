package transport

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// A 404 means that an object is missing only if it names that object. Any other 404 is reported as missing CRDs.
func TestConn_NotFound(t *testing.T) {
	const status = `{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","reason":"NotFound","code":404,`
	for _, c := range []struct {
		name, contentType, body string
		wantMissingCRDs         bool
	}{
		{name: "unknown path before Kubernetes 1.38", contentType: "text/plain", body: "404 page not found\n", wantMissingCRDs: true},
		{name: "unknown path from Kubernetes 1.38", contentType: "application/json", body: status + `"message":"404 page not found"}`, wantMissingCRDs: true},
		{name: "unknown resource", contentType: "application/json", body: status + `"details":{}}`, wantMissingCRDs: true},
		{name: "missing lock", contentType: "application/json", body: status + `"details":{"name":"ledger","group":"distlock.dev","kind":"distlocks"}}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", c.contentType)
				w.WriteHeader(http.StatusNotFound)
				_, _ = io.WriteString(w, c.body)
			}))
			defer server.Close()
			endpoint, err := NewEndpoint(&rest.Config{Host: server.URL}, "default")
			fixture.Must(t, err)
			conn, err := endpoint.Connect(nil)
			fixture.Must(t, err)
			defer conn.Close()

			_, getErr := conn.GetLock(t.Context(), "ledger", time.Minute)
			_, watchErr := conn.WatchLocks(t.Context(), metav1.ListOptions{})
			for _, err := range []error{getErr, watchErr} {
				missingCRDs := err != nil && strings.Contains(err.Error(), "the CRDs are not installed")
				if missingCRDs != c.wantMissingCRDs || apierrors.IsNotFound(err) == c.wantMissingCRDs {
					t.Errorf("got the error %q, want the one about the CRDs: %t", err, c.wantMissingCRDs)
				}
			}
		})
	}
}
