// Package loopback is for HTTP servers of one user that nobody else may use: neither other machines,
// nor other users of this one, nor websites in the user's browser.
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

// Listen listens on a port of 127.0.0.1, to which nobody outside of this machine can connect, or
// outside of this pod. Port 0 is any free one.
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

// IsHost reports whether the Host of a request, with or without a port, is this machine. If a
// website's name was made to lead here, Host has that name.
func IsHost(hostPort string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	if err != nil {
		host = strings.Trim(hostPort, "[]")
	}
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// HasSecret reports whether the sender of a request knows the secret: Authorization is Bearer and the
// secret.
func HasSecret(r *http.Request, secret string) bool {
	return subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+secret)) == 1
}
