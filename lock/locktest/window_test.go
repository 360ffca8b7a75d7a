package locktest_test

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// Requests that wait in the client tolerate rejected credentials for as long as those in the queue, and no longer.
func TestBusyLock_RejectedCredentialsOutsideQueue(t *testing.T) {
	const requests = 100
	for name, c := range map[string]struct {
		rejection time.Duration
		wantAll   bool
	}{
		"brief":   {rejection: 3 * time.Second, wantAll: true},
		"lasting": {rejection: time.Hour},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			u := newUnluckyClient(t, s)
			var served atomic.Int64
			var callers sync.WaitGroup
			start := func(n int) {
				for range n {
					callers.Go(func() {
						_ = u.Do(t.Context(), "a", func(context.Context, *lock.Hold) error { // served shows the result
							served.Add(1)
							advance(200 * time.Millisecond)
							return nil
						})
					})
				}
			}
			start(requests / 4) // the client learns that the lock is fast
			advance(500 * time.Millisecond)
			start(requests * 3 / 4)
			advance(500 * time.Millisecond)
			began := time.Now()
			u.fail(respond(http.StatusUnauthorized, 0))
			withPermits(s, 15) // the grants make room for further claims
			restore := time.AfterFunc(c.rejection, func() { u.fail(nil) })
			callers.Wait()
			restore.Stop()
			u.fail(nil)
			if took, n := time.Since(began), served.Load(); (n == requests) != c.wantAll || !c.wantAll && took > time.Minute {
				t.Errorf("%d of %d requests were served, and the last one ended after %s", n, requests, took)
			}
		})
	}
}
