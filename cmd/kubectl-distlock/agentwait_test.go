//go:build linux

package main

import (
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// untilReadInTime repeats a request with a short wait while that wait ends before the agent could read the lock.
func (a *agentProcess) untilReadInTime(t *testing.T, path, body string) (r *agentResponse) {
	t.Helper()
	fixture.Poller{Interval: 100 * time.Millisecond, Timeout: waitTimeout}.Eventually(t, func() bool {
		r = a.send(t, http.MethodPost, path, body)
		return r.status != http.StatusBadGateway
	})
	return r
}
