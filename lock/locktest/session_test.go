package locktest_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// deniedSessionClient returns a client with sessions, for which the API server denies some requests.
func deniedSessionClient(t *testing.T, s *locktest.Server, denies func(*http.Request) bool) *lock.Client {
	t.Helper()
	return faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		if denies(req) {
			return respond(http.StatusForbidden, 0)(req)
		}
		return next.RoundTrip(req)
	}, lock.Sessions("sessions"))
}

// A hold whose claim can't be deleted stays out of the session, because that claim would be granted the lock again.
func TestSession_ClaimRemains(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := deniedSessionClient(t, s, func(req *http.Request) bool { return req.Method == http.MethodDelete })
		first := s.Hold("a")
		time.AfterFunc(time.Second, func() { _ = first.Release(t.Context()) })
		h, err := c.Acquire(t.Context(), "a")
		fixture.Must(t, err)
		advance(time.Minute)
		if protocol.InSession(s.Status("a").Holders[0]) {
			t.Error("the hold has joined the session")
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}

// A hold in a session does not expire, so its client retries even a release that is rejected for minutes.
func TestSession_ReleaseRejectedForMinutes(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		var denied atomic.Bool
		c := deniedSessionClient(t, s, func(req *http.Request) bool { return denied.Load() && strings.HasSuffix(req.URL.Path, "/a/status") })
		h, err := c.Acquire(t.Context(), "a")
		fixture.Must(t, err)
		_, err = c.Acquire(t.Context(), "b") // it keeps the session alive
		fixture.Must(t, err)
		advance(time.Minute)
		denied.Store(true)
		if h.Release(t.Context()) == nil {
			t.Fatal("the release has succeeded")
		}
		advance(10 * time.Minute)
		denied.Store(false)
		advance(time.Minute)
		if s.Held("a") {
			t.Error("the lock is still held")
		}
	})
}

// The holds of a session survive a watch that has to start over, and still learn of a revocation.
func TestSession_WatchExpires(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s, lock.Sessions("sessions"))
		holds := acquireEach(t, c, []string{"a", "b"})
		advance(time.Minute)
		w.failWatches(watchExpired)
		s.Outage()()
		advance(2 * time.Second)
		w.fail(nil)
		advance(time.Minute)
		s.Revoke("b")
		advance(time.Second)
		fixture.Must(t, causeOf(holds[0]))
		wantIs(t, causeOf(holds[1]), lock.ErrRevoked)
	})
}

// If the watch of a session stays silent, its holders stop, and their locks become free for others.
func TestSession_SilentWatch(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s, lock.Sessions("sessions"))
		h := acquireEach(t, c, []string{"a"})[0]
		advance(time.Minute)
		w.failWatches(laggingWatch(s, time.Now().Add(time.Hour)))
		s.Outage()()
		startWaiter(t.Context(), s.Client(), "a").granted(t)
		wantIs(t, causeOf(h), lock.ErrLost)
	})
}

// A hold limit on the session's parent ends no hold. The session opens once the limit is removed.
func TestSession_ParentWithMaxHold(t *testing.T) {
	simulate(t, "maxHoldSeconds", func(t *testing.T, s *locktest.Server) {
		s.Apply("sessions", v1alpha1.DistLockSpec{PerKey: true, MaxHoldSeconds: new(int32(30))})
		var logged bytes.Buffer
		c := s.Client(lock.Sessions("sessions"), lock.Logger(slog.New(slog.NewTextHandler(&logged, nil))))
		fixture.Must(t, c.Do(t.Context(), "a", func(context.Context, *lock.Hold) error { advance(5 * time.Minute); return nil }))
		s.Apply("sessions", v1alpha1.DistLockSpec{PerKey: true})
		fixture.Must(t, c.Do(t.Context(), "a", func(context.Context, *lock.Hold) error {
			advance(2 * time.Minute)
			if !protocol.InSession(s.Status("a").Holders[0]) {
				t.Error("there is no session after the limit was removed")
			}
			return nil
		}))
		fixture.Must(t, c.Close(t.Context()))
		if !strings.Contains(logged.String(), "spec.maxHoldSeconds") {
			t.Errorf("logged %q", &logged)
		}
	})
}

// A renewal does not wait for the claim deletion that precedes joining a session.
func TestSession_ClaimDeletionThrottled(t *testing.T) {
	simulate(t, "429", func(t *testing.T, s *locktest.Server) {
		c, w := wiredClient(t, s, lock.Sessions("sessions"))
		acquireEach(t, c, []string{"b"})
		advance(20 * time.Second) // the session is open
		w.failIf(func(req *http.Request) network {
			return map[string]network{http.MethodDelete: respond(http.StatusTooManyRequests, 1)}[req.Method]
		})
		h := acquireEach(t, c, []string{"a.throttled"})[0]
		advance(time.Minute)
		fixture.Must(t, causeOf(h))
		w.fail(nil)
		advance(10 * time.Second)
		acquireEach(t, c, []string{"a.prompt"})
		advance(6 * time.Second) // one renewal
		for _, name := range []string{"a.throttled", "a.prompt"} {
			if !protocol.InSession(s.Status(name).Holders[0]) {
				t.Errorf("%s has not joined the session", name)
			}
		}
	})
}
