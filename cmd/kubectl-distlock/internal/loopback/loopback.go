// Package loopback protects a single user's HTTP server from other machines, other local users, and websites in the
// user's browser.
package loopback

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
)

// Listen listens on a port of 127.0.0.1, which is unreachable from outside the machine or pod. Port 0 selects a free
// one.
func Listen(ctx context.Context, port int) (net.Listener, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("--port: %d: the port is in use: choose another", port)
	}
	if err != nil {
		return nil, fmt.Errorf("--port: %w", err)
	}
	return l, nil
}

// IsHost reports whether a Host header, with or without a port, names this machine. That detects DNS rebinding.
func IsHost(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	if err != nil {
		host = strings.Trim(hostPort, "[]")
	}
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// HasSecret reports whether a request has the secret as its bearer token.
func HasSecret(r *http.Request, secret string) bool {
	return subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+secret)) == 1
}
