package locktest_test

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/runsettings"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// A hold on several locks gets the longest of their leases, and at least the default, unless the request sets one.
func TestAcquireAll_LongestLease(t *testing.T) {
	for name, c := range map[string]struct {
		a, b         int32
		options      []lock.Option
		defaultLease time.Duration // that of run
		want         int32
	}{
		"longest first":           {a: 300, b: 60, want: 300},
		"longest is a new key's":  {a: 60, b: 300, want: 300},
		"both are short":          {a: 3, b: 5, want: 15},
		"the request sets one":    {a: 300, b: 300, options: []lock.Option{lock.Lease(5 * time.Second)}, want: 5},
		"run's default is longer": {a: 60, b: 30, defaultLease: 2 * time.Minute, want: 120},
		"run's default is short":  {a: 15, b: 300, defaultLease: 2 * time.Minute, want: 300},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			s.Apply("a", v1alpha1.DistLockSpec{LeaseDurationSeconds: c.a})
			s.Apply("b", v1alpha1.DistLockSpec{LeaseDurationSeconds: c.b, PerKey: true})
			names := []string{"a", lock.Key("b", "new")}
			ofRun := runsettings.Option[lock.Option](runsettings.Settings{DefaultLease: c.defaultLease})
			h, err := s.Client().AcquireAll(t.Context(), names, append(c.options, ofRun)...)
			fixture.Must(t, err)
			for _, name := range names {
				if got := *s.Status(name).Holders[0].LeaseDurationSeconds; got != c.want {
					t.Errorf("%s has a lease of %d seconds, want %d", name, got, c.want)
				}
			}
			fixture.Must(t, h.Release(t.Context()))
		})
	}
}

// A multi-lock waiter that loses its permissions fails, instead of blocking its caller.
func TestAcquireAll_PermissionsRemovedDuringWait(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Hold("a")
		c, w := wiredClient(t, s)
		request := &waiter{done: background(func() error { return c.DoAll(t.Context(), []string{"a", "b"}, nothing) })}
		advance(time.Second)
		w.fail(deniedByRBAC)
		s.Outage()() // ends the watch
		if request.result(t) == nil {
			t.Error("the request was granted")
		}
	})
}

// A multi-lock request starts over if one of its keys is deleted before it has seen its hold.
func TestAcquireAll_KeyDeletedBeforeItIsSeen(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		deleteKey := sync.OnceFunc(func() { s.Delete("b.1") })
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if readsClaim(req) {
				defer deleteKey()
			}
			return next.RoundTrip(req)
		})
		fixture.Must(t, c.DoAll(t.Context(), []string{"a", "b.1"}, nothing, lock.Wait(time.Minute)))
	})
}

// A request for too many locks is invalid, whatever the API server would say.
func TestAcquireAll_MoreLocksThanAllowed(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		names := createLocks(s, "many-", protocol.MaxLocks+1)
		s.Outage()
		wantIs(t, s.Client().DoAll(t.Context(), names, nothing, lock.Wait(time.Second)), lock.ErrInvalid)
	})
}

// A multi-lock request is granted although its watch is silent.
func TestAcquireAll_SilentWatch(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		c, w := wiredClient(t, s)
		w.failWatches(laggingWatch(s, time.Now().Add(time.Hour)))
		w.delay(10 * time.Millisecond)
		time.AfterFunc(10*time.Second, func() { _ = h.Release(t.Context()) })
		fixture.Must(t, c.DoAll(t.Context(), []string{"a", "b"}, nothing, lock.Wait(20*time.Second)))
	})
}

// A multi-lock request that loses one hold before it has seen it starts over, and works only with all of its locks.
func TestAcquireAll_PartEndsBeforeItIsSeen(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		expire := sync.OnceFunc(func() { s.Expire("b") })
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if readsClaim(req) {
				defer expire()
			}
			return next.RoundTrip(req)
		})
		h, err := c.AcquireAll(t.Context(), []string{"a", "b"}, lock.Wait(time.Minute))
		fixture.Must(t, err)
		fixture.Must(t, h.Check(t.Context()))
	})
}

// The controller learns how long a multi-lock request waits, so that it starts to collect the locks in time.
func TestAcquireAll_StatesItsTimeout(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		log := &claimLog{}
		c := faultyClient(t, s, log.pass)
		fixture.Must(t, c.DoAll(t.Context(), []string{"a", "b"}, nothing, lock.Wait(8*time.Second)))
		if got := log.claims()[0].Annotations[v1alpha1.WaitAnnotation]; got != "8" {
			t.Errorf("the claim states a wait of %q seconds, want 8", got)
		}
	})
}
