package bootstrap

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"sigs.k8s.io/controller-runtime/pkg/healthz"

	"github.com/distlock-dev/distlock/internal/retry"
)

// serveProbes reports the replica as alive but not ready, until stop frees the address for the manager.
func serveProbes(ctx context.Context, address string) (stop func(), err error) {
	if address == "" || address == "0" {
		return func() {}, nil
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--health-probe-bind-address: %w", err)
	}
	alive := http.StripPrefix("/healthz", &healthz.Handler{})
	mux := http.NewServeMux()
	mux.Handle("/healthz", alive)
	mux.Handle("/healthz/", alive)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "waiting for the API server", http.StatusInternalServerError)
	})
	server := &http.Server{Handler: mux, ReadHeaderTimeout: retry.RequestTimeout}
	go func() { _ = server.Serve(listener) }() // it returns an error when it is closed
	return func() {
		_ = server.Close()
		_ = listener.Close() // Serve may not have started yet
	}, nil
}
