package hub

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// expiredDeadlineContext is a context whose deadline has passed, but that is never canceled. A rate limiter would reject a request
// with it.
type expiredDeadlineContext struct{ context.Context }

func (expiredDeadlineContext) Deadline() (time.Time, bool) { return time.Unix(1, 0), true }

// The client does not throttle requests to a hub.
func TestHub_RequestsNotThrottled(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	c, err := dial(fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Config", "current-context": "hub", "clusters": [{"name": "hub", "cluster": {"server": %q}}],
		"contexts": [{"name": "hub", "context": {"cluster": "hub", "namespace": "east"}}]}`, server.URL), t.TempDir())
	fixture.Must(t, err)
	if err := c.Client.Get(expiredDeadlineContext{t.Context()}, client.ObjectKey{Namespace: "east", Name: "a"}, &v1alpha1.LockClaim{}); !apierrors.IsNotFound(err) {
		t.Errorf("got %v, want the hub's response", err)
	}
}

// Relative paths are resolved against the kubeconfig's directory.
func TestHub_RelativeKubeconfigPaths(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	dir := t.TempDir()
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "ca.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	c, err := dial(fmt.Appendf(nil, `{"current-context": "hub", "clusters": [{"name": "hub", "cluster": {"server": %q, "certificate-authority": "ca.crt"}}],
		"contexts": [{"name": "hub", "context": {"cluster": "hub", "namespace": "east"}}]}`, server.URL), dir)
	fixture.Must(t, err)
	if err := c.Client.Get(t.Context(), client.ObjectKey{Namespace: "east", Name: "a"}, &v1alpha1.LockClaim{}); !apierrors.IsNotFound(err) {
		t.Errorf("got %v, want the hub's response", err)
	}
}

// A kubeconfig that is added later connects its hub without a restart.
func TestHub_KubeconfigAddedLater(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.URL.Path, "/leases/") {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprint(w, `{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease"}`)
	}))
	t.Cleanup(server.Close)
	dir := t.TempDir()
	identity := func(context.Context) (string, error) { return "east", nil }
	held := func(context.Context, string) []client.ObjectKey { return nil }
	hubs := New(t.Context(), dir, identity, func() bool { return false }, held)
	if _, err := hubs.Get("main"); !errors.Is(err, ErrUnknown) {
		t.Fatalf("the error is %v", err)
	}
	kubeconfig := fmt.Appendf(nil, `{"current-context": "hub", "clusters": [{"name": "hub", "cluster": {"server": %q}}],
		"contexts": [{"name": "hub", "context": {"cluster": "hub", "namespace": "east"}}]}`, server.URL)
	fixture.Must(t, os.WriteFile(filepath.Join(dir, "main"), kubeconfig, 0o600))
	h, err := hubs.Get("main")
	fixture.Must(t, err)
	fixture.Until(t, "the hub responds", func() bool { return h.Err() == nil })
}
