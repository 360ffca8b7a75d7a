package locktest_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// restorableClient returns a client that has seen many versions of the lock "a", and a function that
// connects it to a backup from before those versions.
func restorableClient(t *testing.T, s *locktest.Server) (c *lock.Client, restore func() *locktest.Server) {
	var current atomic.Pointer[locktest.Server]
	current.Store(s)
	backup := locktest.New(t, "a")
	c = faultyClient(t, s, func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
		return current.Load().Config().Transport.RoundTrip(req)
	})
	for range 20 {
		fixture.Must(t, c.Do(t.Context(), "a", nothing))
	}
	return c, func() *locktest.Server {
		current.Store(backup)
		return backup
	}
}

// A restore of etcd lowers the resourceVersion below those that a running client has observed.
func TestClient_ResourceVersionGoesBack(t *testing.T) {
	simulate(t, "a release reports the lost hold", func(t *testing.T, s *locktest.Server) {
		c, restore := restorableClient(t, s)
		h, err := c.Acquire(t.Context(), "a", lock.Lease(time.Hour))
		fixture.Must(t, err)
		restore()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantIs(t, h.Release(ctx), lock.ErrNotHeld)
	})
	simulate(t, "a free lock is acquired and released", func(t *testing.T, s *locktest.Server) {
		c, restore := restorableClient(t, s)
		backup := restore()
		fixture.Must(t, c.Do(t.Context(), "a", nothing, lock.Wait(time.Second)))
		if backup.Held("a") {
			t.Error("the lock is still held")
		}
	})
	simulate(t, "a held lock is awaited", func(t *testing.T, s *locktest.Server) {
		c, restore := restorableClient(t, s)
		other := restore().Hold("a")
		wantIs(t, c.TryDo(t.Context(), "a", nothing), lock.ErrHeld)
		done := make(chan error, 1)
		go func() { done <- c.Do(t.Context(), "a", nothing, lock.Wait(2*time.Second)) }()
		advance(time.Second)
		fixture.Must(t, other.Release(t.Context()))
		fixture.Must(t, <-done)
	})
}
