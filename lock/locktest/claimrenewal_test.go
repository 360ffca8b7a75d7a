package locktest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// claimLog records what clients write to their claims.
type claimLog struct {
	down, forbidsPatch atomic.Bool
	renewals           atomic.Int64

	mu      sync.Mutex
	created []*v1alpha1.LockClaim
}

func (l *claimLog) pass(next http.RoundTripper, req *http.Request) (*http.Response, error) {
	switch {
	case l.down.Load():
		return outages["refused"](req)
	case req.Method == http.MethodPatch && l.forbidsPatch.Load():
		return respond(http.StatusForbidden, 0)(req)
	case isClaimRenewal(req):
		l.renewals.Add(1)
	case req.Method == http.MethodPost:
		l.mu.Lock()
		l.created = append(l.created, claimIn(req))
		l.mu.Unlock()
	}
	return next.RoundTrip(req)
}

func (l *claimLog) claims() []*v1alpha1.LockClaim {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.created)
}

// claimIn decodes a claim or its patch, and leaves the request as it was.
func claimIn(req *http.Request) *v1alpha1.LockClaim {
	body, _ := io.ReadAll(req.Body) // it is in memory
	req.Body = io.NopCloser(bytes.NewReader(body))
	claim := &v1alpha1.LockClaim{}
	_ = json.Unmarshal(body, claim) // the server reports an invalid body
	return claim
}

func isClaimRenewal(req *http.Request) bool {
	return req.Method == http.MethodPatch && lockclaim.IsUnconfirmed(claimIn(req))
}

// deleteClaim does what the controller does to a claim that has expired.
func deleteClaim(t *testing.T, s *locktest.Server, name string) {
	t.Helper()
	url := s.Config().Host + "/apis/distlock.dev/v1alpha1/namespaces/default/lockclaims/" + name
	req, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, url, http.NoBody)
	fixture.Must(t, err)
	response, err := s.Config().Transport.RoundTrip(req)
	fixture.Must(t, err)
	fixture.Must(t, response.Body.Close())
}

// waysToWait request the lock a. Their long lease makes polls rare.
var waysToWait = map[string]func(context.Context, *lock.Client) error{
	"Do": func(ctx context.Context, c *lock.Client) error { return c.Do(ctx, "a", nothing, lock.Lease(time.Hour)) },
	"Lead": func(ctx context.Context, c *lock.Client) error {
		return c.Lead(ctx, "a", nothing, lock.Lease(time.Hour))
	},
	"DoAll": func(ctx context.Context, c *lock.Client) error {
		return c.DoAll(ctx, []string{"a", "b"}, nothing, lock.Lease(time.Hour))
	},
	"LocalTurns": func(ctx context.Context, c *lock.Client) error {
		return c.Do(ctx, "a", nothing, lock.Lease(time.Hour), lock.LocalTurns(time.Second))
	},
}

// A client marks a claim within half a second, and renews one three times a minute while any number of calls wait.
func TestClaimRenewal_OneForAllCalls(t *testing.T) {
	for name, wait := range waysToWait {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			log, holder := &claimLog{}, s.Hold("a")
			c := faultyClient(t, s, log.pass)
			results := make(chan calls)
			go func() { results <- every(0, 30, func() error { return wait(t.Context(), c) }) }()
			wantAfter := func(d time.Duration, want int64) {
				t.Helper()
				advance(d)
				if got := log.renewals.Swap(0); got != want {
					t.Errorf("%d renewals in %s, want %d", got, d, want)
				}
			}
			wantAfter(500*time.Millisecond, 1)
			wantAfter(time.Minute, 3)
			fixture.Must(t, holder.Release(t.Context()))
			wantNoErrors(t, (<-results).errorsExcept(nil))
			wantAfter(time.Minute, 0)
		})
	}
}

// A client creates its claims as unconfirmed only once it has been able to renew one. New claims then replace renewals.
func TestClaimRenewal_MarksAtCreation(t *testing.T) {
	for name, mayPatch := range map[string]bool{"may patch": true, "may not patch": false} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			log, holder := &claimLog{}, s.Hold("a")
			log.forbidsPatch.Store(!mayPatch)
			c := faultyClient(t, s, log.pass)
			time.AfterFunc(time.Minute, func() { _ = holder.Release(t.Context()) })
			results := every(5*time.Second, 12, func() error { return c.Do(t.Context(), "a", nothing) })
			wantNoErrors(t, results.errorsExcept(nil))
			for i, claim := range log.claims() {
				if got, want := lockclaim.IsUnconfirmed(claim), mayPatch && i > 0; got != want {
					t.Errorf("claim %d was created as unconfirmed: %t", i, got)
				}
			}
			if n := log.renewals.Load(); n > 1 {
				t.Errorf("%d renewals", n)
			}
		})
	}
}

// A waiter whose claim has expired during an outage rejoins within seconds, as of its arrival.
func TestClaimRenewal_RejoinsAfterOutage(t *testing.T) {
	const outage = 2 * time.Minute
	for name, wait := range waysToWait {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			log, holder := &claimLog{}, s.Hold("a")
			c := faultyClient(t, s, log.pass)
			result := background(func() error { return wait(t.Context(), c) })
			advance(time.Second)
			log.down.Store(true)
			advance(outage)
			deleteClaim(t, s, log.claims()[0].Name)
			log.down.Store(false)
			advance(10 * time.Second)
			claims := log.claims()
			if len(claims) != 2 {
				t.Fatalf("the client has created %d claims", len(claims))
			}
			waited, ahead := lockclaim.Waited(claims[1]), claims[1].Spec.AheadSeconds
			if waited < outage || ahead == nil || time.Duration(*ahead)*time.Second != waited {
				t.Errorf("the new claim is %+v", claims[1])
			}
			fixture.Must(t, holder.Release(t.Context()))
			fixture.Must(t, <-result)
		})
	}
}

// The controller can delete a claim just after its client has renewed another one too late.
func TestClaimRenewal_ExpiryAfterRecovery(t *testing.T) {
	for name, expired := range map[string]int{"renewed claim": 0, "other claim": 1} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			log := &claimLog{}
			c := faultyClient(t, s, log.pass)
			for _, name := range []string{"a", "b"} {
				s.Hold(name)
				background(func() error { return c.Do(t.Context(), name, nothing, lock.Lease(time.Hour)) })
				advance(time.Second)
			}
			log.down.Store(true)
			advance(2 * time.Minute)
			log.down.Store(false)
			advance(5 * time.Second)
			deleteClaim(t, s, log.claims()[expired].Name)
			advance(20 * time.Second)
			if n := len(log.claims()); n != 3 {
				t.Errorf("the client has created %d claims, want 3", n)
			}
		})
	}
}
