package transport

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/cert"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// withCertificateFiles returns an Endpoint for which client-go starts goroutines with each transport.
// Nothing is sent to it.
func withCertificateFiles(t *testing.T) *Endpoint {
	certificate, key, err := cert.GenerateSelfSignedCertKey("localhost", nil, nil)
	fixture.Must(t, err)
	files := rest.TLSClientConfig{CertFile: filepath.Join(t.TempDir(), "crt"), KeyFile: filepath.Join(t.TempDir(), "key")}
	fixture.Must(t, os.WriteFile(files.CertFile, certificate, 0o600))
	fixture.Must(t, os.WriteFile(files.KeyFile, key, 0o600))
	e, err := NewEndpoint(&rest.Config{Host: "https://unused.invalid", TLSClientConfig: files}, "default")
	fixture.Must(t, err)
	return e
}

// Closed and replaced connections leave no goroutines. client-go stops those of a transport when that is
// garbage collected, so this also shows that its memory is freed.
func TestConn_ClosedOrReplaced(t *testing.T) {
	const connections = 30
	e, before := withCertificateFiles(t), runtime.NumGoroutine()
	lifetime, end := context.WithCancel(t.Context())
	r, err := NewRotating(lifetime, e)
	fixture.Must(t, err)
	for range connections {
		slow, done := r.Reserve()
		r.Replace(slow)
		done()
		closed, err := e.Connect(nil)
		fixture.Must(t, err)
		closed.Close()
	}
	end() // instead of waiting for the replaced connections' requests to time out
	released := fixture.Eventually(t, func() bool {
		runtime.GC()
		return runtime.NumGoroutine()-before < connections/2
	})
	if !released {
		t.Errorf("%d goroutines are left", runtime.NumGoroutine()-before)
	}
	runtime.KeepAlive(r)
}
