package lock_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"k8s.io/client-go/tools/leaderelection"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// campaign has an elector run for the lock, whose times are as ElectionLock wants them.
// It returns the context of what it leads.
func campaign(t *testing.T, p *program, name string, renewDeadline time.Duration, release bool) <-chan context.Context {
	t.Helper()
	candidate, err := p.ElectionLock("leader", name)
	fixture.Must(t, err)
	began := make(chan context.Context, 1)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: candidate, LeaseDuration: 10 * time.Second, RenewDeadline: renewDeadline, RetryPeriod: 300 * time.Millisecond, ReleaseOnCancel: release,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(ctx context.Context) { began <- ctx }, OnStoppedLeading: func() {}},
	})
	fixture.Must(t, err)
	go elector.Run(t.Context())
	return began
}

// One renewal's response is late, and the next ones are lost. The elector counts from the response, but other
// candidates count from the renewal.
func TestElectionLock_LateRenewalResponse_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "leader", v1alpha1.DistLockSpec{})
	p, q := newProgram(t, ns), newProgram(t, ns)
	first := <-campaign(t, p, "first", 8500*time.Millisecond, false)
	p.behave(only("PUT distlocks/status", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		answer, err := next.RoundTrip(req)
		p.behave(unreachable)
		<-time.After(7 * time.Second)
		return answer, err
	}))
	<-campaign(t, q, "second", 8500*time.Millisecond, false)
	began := time.Now()
	if first.Err() == nil {
		<-first.Done()
		t.Errorf("two have led for %s", time.Since(began))
	}
}

// If its renewals fail, an elector releases the lock before it stops the leader.
func TestElectionLock_RenewalFails_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "leader", v1alpha1.DistLockSpec{})
	p := newProgram(t, ns)
	first := <-campaign(t, p, "first", 3*time.Second, true)
	released := make(chan error, 1)
	p.behave(only("PUT distlocks/status", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(req.Body)
		if err != nil || bytes.Contains(body, []byte("renewTime")) {
			return refuses(next, req)
		}
		req.Body = io.NopCloser(bytes.NewReader(body))
		answer, err := next.RoundTrip(req)
		p.behave(nil)
		released <- first.Err()
		return answer, err
	}))
	select {
	case err := <-released:
		if err == nil {
			t.Error("the lock is free, and the leader leads on")
		}
	case <-time.After(15 * time.Second): // it is left to its lease
	}
}
