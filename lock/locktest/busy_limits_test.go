package locktest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/load"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// call is the result of one call, and the time that it took.
type call struct {
	err  error
	took time.Duration
}

type calls []call

// every makes n calls at a fixed interval, whatever becomes of the earlier ones.
func every(interval time.Duration, n int, f func() error) calls {
	results := make(calls, n)
	var running sync.WaitGroup
	for i := range results {
		running.Go(func() {
			began := time.Now()
			results[i].err = f()
			results[i].took = time.Since(began)
		})
		advance(interval)
	}
	running.Wait()
	return results
}

// errorsExcept returns the errors that do not match expected, which may be nil.
func (c calls) errorsExcept(expected error) (errs []error) {
	for _, result := range c {
		if result.err != nil && !errors.Is(result.err, expected) {
			errs = append(errs, result.err)
		}
	}
	return errs
}

// percentile returns the time that this share of the calls did not exceed.
func (c calls) percentile(percent int) time.Duration {
	var times []time.Duration
	for _, result := range c {
		times = append(times, result.took)
	}
	slices.Sort(times)
	return times[(len(times)-1)*percent/100]
}

func workFor(d time.Duration) func(context.Context, *lock.Hold) error {
	return func(context.Context, *lock.Hold) error {
		advance(d)
		return nil
	}
}

// All requests fall back to direct writes when their claims are rejected, not only the first.
func TestBusyLock_ConcurrentRequestsWithRejectedClaims(t *testing.T) {
	simulate(t, "quota", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		u.delay(5 * time.Millisecond)
		u.failMethod(http.MethodPost, respond(http.StatusForbidden, 0))
		results := every(0, 5, func() error { return u.Do(t.Context(), "a", nothing, lock.Wait(time.Minute)) })
		wantNoErrors(t, results.errorsExcept(nil))
	})
}

// A request for a lock with room does not depend on a claim that can't be created.
func TestBusyLock_ClaimCreationKeepsFailing(t *testing.T) {
	simulate(t, "500", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		u.failMethod(http.MethodPost, respond(http.StatusInternalServerError, 0))
		fixture.Must(t, u.Do(t.Context(), "a", nothing, lock.Wait(time.Minute)))
	})
}

// A signal during a release leaves nothing behind, also if the controller is down or ignores the release in the claim.
func TestBusyLock_SignalDuringRelease(t *testing.T) {
	for name, shutDown := range map[string]func(context.Context, *lock.Client, *lock.Hold) error{
		"Release": func(ctx context.Context, _ *lock.Client, h *lock.Hold) error { return h.Release(ctx) },
		"Close": func(ctx context.Context, c *lock.Client, h *lock.Hold) error {
			context.AfterFunc(h.Context(), func() { _ = h.Release(ctx) }) //nolint:contextcheck // the worker follows its hold
			return c.Close(ctx)
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			u := newUnluckyClient(t, s)
			h := acquireEach(t, u.Client, []string{"a"})[0]
			s.StopController()
			ctx, signal := context.WithCancel(t.Context())
			time.AfterFunc(10*time.Millisecond, signal)
			if err := shutDown(ctx, u.Client, h); err != nil || isHeld(s) {
				t.Errorf("still held: %t, with error %v", isHeld(s), err)
			}
		})
	}
}

// A release leaves part of its caller's time for a direct write.
func TestBusyLock_ReleaseWithShortDeadline(t *testing.T) {
	simulate(t, "controller is down", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		h := acquireEach(t, u.Client, []string{"a"})[0]
		s.StopController()
		fixture.Must(t, h.Release(within(t, 400*time.Millisecond)))
	})
}

// A release through a claim reports a hold that was removed while its holder was working, as a direct release does.
func TestBusyLock_EarlierLossWithFailingPatch(t *testing.T) {
	for name, patch := range map[string]network{"500": respond(http.StatusInternalServerError, 0), "lost request": outages["silent"]} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			u := newUnluckyClient(t, s)
			u.failMethod(http.MethodPatch, patch)
			err := u.Do(t.Context(), "a", func(context.Context, *lock.Hold) error {
				s.Expire("a") //nolint:contextcheck // an administrator does this
				advance(time.Second)
				return nil
			})
			wantIs(t, err, lock.ErrLost)
		})
	}
}

// A semaphore with room serves a burst of requests with a short timeout, whether or not its client takes it for busy.
func TestBusyLock_BurstWithShortTimeout(t *testing.T) {
	const requests = 60
	for name, quietFor := range map[string]time.Duration{"quiet": 10 * time.Second, "busy": 0} {
		for _, timeout := range []time.Duration{300 * time.Millisecond, time.Second} {
			simulate(t, name+"/"+timeout.String(), func(t *testing.T, s *locktest.Server) {
				u := newUnluckyClient(t, s)
				withPermits(s, 100)
				advance(quietFor)
				results := every(0, requests, func() error { return u.Do(t.Context(), "a", workFor(time.Second), lock.Wait(timeout)) })
				wantNoErrors(t, results.errorsExcept(nil))
			})
		}
	}
}

// busySemaphore returns a workload of ten clients for the semaphore a, which has room for all, and further clients.
func busySemaphore(t *testing.T, s *locktest.Server, period time.Duration, further int) (*load.Workload, []*lock.Client) {
	withPermits(s, 50)
	clients := newSale(t, s, "mutex", 10+further).clients()
	return &load.Workload{
		Clients: clients[:10], Lock: "a", MinWork: 200 * time.Millisecond, ExtraWork: 800 * time.Millisecond, Timeout: 10 * time.Second, Period: period,
	}, clients[10:]
}

// Try-locks stay direct, and must get through between the controller's writes. Each attempt is a race, so a call can
// lose all of them.
func TestBusyLock_TryLocksBesideClaims_Slow(t *testing.T) {
	simulate(t, "15 requests per second", func(t *testing.T, s *locktest.Server) {
		w, clients := busySemaphore(t, s, 24*time.Second, 1)
		var traffic sync.WaitGroup
		defer traffic.Wait()
		traffic.Go(func() { w.Arrive(t.Context(), 15) })
		advance(2 * time.Second)
		results := every(time.Second, 20, func() error { return clients[0].TryDo(within(t, 2*time.Second), "a", nothing) })
		wantNoErrors(t, results.errorsExcept(lock.ErrBusy))
		if failed := len(results.errorsExcept(nil)); failed > 4 {
			t.Errorf("%d of 20 calls failed, and the median call took %s", failed, results.percentile(50))
		}
	})
}

// Holds that began while the lock was quiet have no claim. They are not renewed during their release, which must
// therefore get through in time.
func TestBusyLock_ReleaseWithoutClaim_Slow(t *testing.T) {
	const holders = 10
	simulate(t, "15 requests per second", func(t *testing.T, s *locktest.Server) {
		w, clients := busySemaphore(t, s, 14*time.Second, holders)
		holds := make(chan *lock.Hold, holders)
		for _, c := range clients {
			holds <- acquireEach(t, c, []string{"a"})[0]
			advance(time.Second)
		}
		var traffic sync.WaitGroup
		defer traffic.Wait()
		traffic.Go(func() { w.Arrive(t.Context(), 15) })
		advance(2 * time.Second)
		releases := every(time.Second, holders, func() error { return (<-holds).Release(t.Context()) })
		wantNoErrors(t, releases.errorsExcept(nil))
		if median := releases.percentile(50); median > 1500*time.Millisecond {
			t.Errorf("the median release took %s, and the longest %s", median, releases.percentile(100))
		}
	})
}

// A direct release whose request is lost must switch to its claim once the next attempt finds the lock busy.
func TestBusyLock_HedgedReleaseSwitchesToClaim(t *testing.T) {
	simulate(t, "lost request", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		h := acquireEach(t, u.Client, []string{"a"})[0]
		advance(11 * time.Second) // the lock is quiet again
		var lost atomic.Bool
		u.failMethod(http.MethodPut, func(req *http.Request) (*http.Response, error) {
			if !lost.Swap(true) {
				return outages["silent"](req)
			}
			return s.Config().Transport.RoundTrip(req)
		})
		withPermits(s, 50)
		w := &load.Workload{Clients: []*lock.Client{s.Client()}, Lock: "a", MinWork: time.Second, Timeout: time.Minute, Period: 12 * time.Second}
		var traffic sync.WaitGroup
		defer traffic.Wait()
		traffic.Go(func() { w.Arrive(t.Context(), 15) })
		began, requests := time.Now(), u.requests.Load()
		err := h.Release(t.Context())
		if took := time.Since(began); err != nil || took > 5*time.Second {
			t.Errorf("after %s and %d requests: %v", took, u.requests.Load()-requests, err)
		}
	})
}

// A client's renewals are not other writers, so the only client of a semaphore creates no claims.
func TestBusyLock_OnlyClientStaysDirect(t *testing.T) {
	simulate(t, "long and short holds", func(t *testing.T, s *locktest.Server) {
		withPermits(s, 50)
		l := newSale(t, s, "mutex", 1)
		clients := l.clients()
		w := &load.Workload{Clients: clients, Lock: "a", MinWork: 100 * time.Millisecond, Timeout: 10 * time.Second, Period: 20 * time.Second}
		for range 8 {
			acquireEach(t, clients[0], []string{"a"})
			advance(600 * time.Millisecond)
		}
		r := w.Arrive(t.Context(), 15)
		if claims := l.claims.Load(); claims > 0 {
			t.Errorf("%d claims for %d calls, with a median wait of %s", claims, r.Requested, r.MedianWait())
		}
	})
}

// rejectKeys shows each claim as the controller marks it at the key limit.
func rejectKeys(next http.RoundTripper, req *http.Request) (*http.Response, error) {
	response, err := next.RoundTrip(req)
	readsClaim := req.Method == http.MethodGet && path.Base(path.Dir(req.URL.Path)) == "lockclaims"
	if err != nil || !readsClaim || response.StatusCode != http.StatusOK {
		return response, err
	}
	var claim v1alpha1.LockClaim
	if err := json.NewDecoder(response.Body).Decode(&claim); err != nil {
		return nil, err
	}
	claim.Status.Conditions = []metav1.Condition{{Type: v1alpha1.GrantedCondition, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonTooManyKeys}}
	body, err := json.Marshal(claim)
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, err
}

// Without a controller, a request gets a free permit although the semaphore was full for a moment.
func TestBusyLock_BrieflyFullWithoutController(t *testing.T) {
	for _, lease := range []time.Duration{15 * time.Second, 2 * time.Minute} {
		simulate(t, lease.String(), func(t *testing.T, s *locktest.Server) {
			u := newUnluckyClient(t, s)
			withPermits(s, bystanders+1)
			s.StopController()
			began := time.Now()
			result := background(func() error { return u.Do(t.Context(), "a", nothing, lock.Lease(lease), lock.Wait(20*time.Second)) })
			advance(100 * time.Millisecond)
			fixture.Must(t, s.Client().TryDo(t.Context(), "a", workFor(200*time.Millisecond)))
			if err := <-result; err != nil || time.Since(began) > 2500*time.Millisecond {
				t.Errorf("after %s: %v", time.Since(began), err)
			}
		})
	}
}

// denyGrantsToClaims imitates hold ownership, under which a client can't grant the lock to a claim outside the stored queue.
func denyGrantsToClaims(s *locktest.Server) network {
	return func(req *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return nil, err
		}
		if !bytes.Contains(body, []byte(`"lastGranted":"claim/`)) {
			req.Body = io.NopCloser(bytes.NewReader(body))
			return s.Config().Transport.RoundTrip(req)
		}
		response, err := respond(http.StatusForbidden, 0)(req)
		response.Body = io.NopCloser(strings.NewReader(
			`{"apiVersion":"v1","kind":"Status","status":"Failure","code":403,"reason":"Forbidden","details":{"causes":[{"message":"denied"}]}}`))
		return response, err
	}
}

// With hold ownership and no controller, requests give up their claims, and acquire free permits directly.
func TestBusyLock_HoldOwnershipWithoutController(t *testing.T) {
	simulate(t, "three requests", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		u.failMethod(http.MethodPut, denyGrantsToClaims(s))
		restart := s.StopController()
		results := every(100*time.Millisecond, 3, func() error { return u.Do(t.Context(), "a", nothing, lock.Wait(10*time.Second)) })
		wantNoErrors(t, results.errorsExcept(nil))
		if longest := results.percentile(100); longest > 2*time.Second {
			t.Errorf("the longest call took %s", longest)
		}
		restart()
		advance(time.Second)
		if isHeld(s) {
			t.Error("a claim was left behind")
		}
	})
}

// A request that has waited for the controller is no outage if its own write has only just begun at the deadline.
func TestBusyLock_TimeoutDuringFallback(t *testing.T) {
	simulate(t, "slow write", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		s.StopController()
		u.failMethod(http.MethodPut, outages["silent"])
		wantIs(t, u.Do(t.Context(), "a", nothing, lock.Wait(600*time.Millisecond)), lock.ErrBusy)
		u.failMethod(http.MethodPut, nil)
		advance(5 * time.Second) // no write may outlast the test
	})
}
