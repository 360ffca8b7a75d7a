package locktest_test

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// A quorum lock is acquired within a short timeout if a majority can grant it in that time.
func TestQuorum_GrantedInTime(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, clusters, [3]member){
		"two clusters are distant": func(_ *testing.T, _ clusters, members [3]member) {
			members[1].delay(400 * time.Millisecond)
			members[2].delay(400 * time.Millisecond)
		},
		"one cluster hangs": func(_ *testing.T, _ clusters, members [3]member) { members[2].fail(hangUntilAborted) },
		"two clusters are briefly held": func(t *testing.T, c clusters, _ [3]member) {
			for _, s := range c[1:] {
				h := s.Hold("a")
				time.AfterFunc(time.Second, func() { _ = h.Release(t.Context()) })
			}
		},
		"the first cluster has a holder that renews often, and a waiter": func(t *testing.T, c clusters, _ [3]member) {
			c[0].Hold("a", lock.Lease(3*time.Second))
			startWaiter(t.Context(), c[0].Client(), "a")
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c := newClusters(t, s)
			q, members := c.connect(t)
			prepare(t, c, members)
			startWaiter(t.Context(), q, "a", lock.Wait(4*time.Second), lock.Lease(6*time.Second)).granted(t)
		})
	}
}

// The release of a quorum hold succeeds at once although one cluster fails.
func TestQuorum_ReleaseWithFailingCluster(t *testing.T) {
	for name, failure := range map[string]network{"hangs": hangUntilAborted, "rejects": respond(http.StatusBadRequest, 0)} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			q, members := newClusters(t, s).connect(t)
			h := startWaiter(t.Context(), q, "a").granted(t)
			members[1].delay(100 * time.Millisecond)
			members[2].fail(failure)
			began := time.Now()
			fixture.Must(t, h.Release(t.Context()))
			if took := time.Since(began); took > time.Second || s.Held("a") {
				t.Errorf("after %s, the first cluster is held: %t", took, s.Held("a"))
			}
			members[2].fail(nil)
			advance(time.Minute) // the last release continues in the background
		})
	}
}

// The first waiter for a quorum lock goes next, although the other clusters are slower than the one in which it waits.
func TestQuorum_OrderWithDistantClusters(t *testing.T) {
	simulate(t, "distant holder", func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		q, members := c.connect(t)
		h := startWaiter(t.Context(), q, "a").granted(t)
		first := c.request(t)
		c.request(t)
		members[1].delay(300 * time.Millisecond)
		members[2].delay(300 * time.Millisecond)
		fixture.Must(t, h.Release(t.Context()))
		first.granted(t)
	})
	simulate(t, "distant waiter", func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		h := c.request(t).granted(t)
		q, members := c.connect(t)
		first := startWaiter(t.Context(), q, "a")
		members[1].delay(time.Second)
		members[2].delay(time.Second)
		time.AfterFunc(100*time.Millisecond, func() { _ = h.Release(t.Context()) })
		c.request(t)
		first.granted(t)
	})
}

// A quorum waiter whose credentials are no longer accepted fails, instead of blocking its caller.
func TestQuorum_CredentialsRejectedDuringWait(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		c.request(t).granted(t)
		q, members := c.connect(t)
		request := startWaiter(t.Context(), q, "a")
		for _, m := range members {
			m.fail(respond(http.StatusUnauthorized, 0))
		}
		if request.result(t) == nil {
			t.Error("the request was granted")
		}
	})
}

// A lock that is held in a majority is reported as held, even if the wait ends before a round would stop retrying those clusters.
func TestQuorum_ShortWaitReportsHolder(t *testing.T) {
	for _, wait := range []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond, 900 * time.Millisecond} {
		simulate(t, wait.String(), func(t *testing.T, s *locktest.Server) {
			c := newClusters(t, s)
			c[1].Hold("a")
			c[2].Hold("a")
			q, members := c.connect(t)
			for _, m := range members {
				m.delay(10 * time.Millisecond)
			}
			for range 10 { // the length of a round is random
				if err := startWaiter(t.Context(), q, "a", lock.Wait(wait)).result(t); !errors.Is(err, lock.ErrHeld) {
					t.Fatalf("the error is %v", err)
				}
			}
		})
	}
}
