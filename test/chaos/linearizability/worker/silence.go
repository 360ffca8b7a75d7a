package main

import (
	"context"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
)

// watchBlocker blocks watch events while a file exists. Other requests succeed, so a program can renew its holds without
// seeing changes to them.
type watchBlocker struct {
	next http.RoundTripper
	file string
}

// RoundTrip implements http.RoundTripper.
func (s watchBlocker) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := s.next.RoundTrip(r)
	if err == nil && r.URL.Query().Get("watch") != "" {
		answer.Body = silentBody{answer.Body, r.Context(), s.file}
	}
	return answer, err
}

type silentBody struct {
	io.ReadCloser
	ctx  context.Context //nolint:containedctx // that of the request whose body it is
	file string
}

// Read blocks until the silence ends.
func (b silentBody) Read(to []byte) (int, error) {
	n, err := b.ReadCloser.Read(to)
	for err == nil && exists(b.file) && faults.Pause(b.ctx, 20*time.Millisecond) {
		continue
	}
	return n, err
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
