package locktest_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// Holders that began together take turns to renew, and so waste few writes. One that has crashed delays the others
// only briefly.
func TestSharedRenewal_TakesTurns(t *testing.T) {
	const holders = 10
	for name, crashes := range map[string]bool{"healthy": false, "the first has crashed": true} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			withPermits(s, holders)
			var stored, conflicts atomic.Int64
			count := func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
				response, err := next.RoundTrip(req)
				switch {
				case err != nil || req.Method != http.MethodPut:
				case response.StatusCode == http.StatusConflict:
					conflicts.Add(1)
				default:
					stored.Add(1)
				}
				return response, err
			}
			first, w := wiredClient(t, s)
			acquireEach(t, first, []string{"a"})
			if crashes {
				w.fail(outages["silent"])
			}
			for range holders - 1 {
				acquireEach(t, faultyClient(t, s, count), []string{"a"})
			}
			stored.Store(0)
			s.SetLatency(locktest.Latency{Write: func() time.Duration { return 100 * time.Millisecond }})
			defer w.fail(nil)
			advance(9 * time.Second)
			if stored.Load() != holders-1 {
				t.Errorf("%d holders have renewed within four seconds", stored.Load())
			}
			advance(5 * time.Second)
			if conflicts.Load() > holders/2 {
				t.Errorf("%d renewals and %d conflicts", stored.Load(), conflicts.Load())
			}
		})
	}
}

// A distant holder has no time to wait for its turn, least of all behind one that has crashed.
func TestSharedRenewal_SlowHolderDoesNotWait(t *testing.T) {
	simulate(t, "three seconds per request", func(t *testing.T, s *locktest.Server) {
		withPermits(s, 2)
		crashed, crashedWire := wiredClient(t, s)
		distant, distantWire := wiredClient(t, s)
		acquireEach(t, crashed, []string{"a"})
		h := acquireEach(t, distant, []string{"a"})[0]
		crashedWire.fail(outages["silent"])
		distantWire.delay(2900 * time.Millisecond)
		advance(14 * time.Second)
		fixture.Must(t, causeOf(h))
		crashedWire.fail(nil)
		distantWire.delay(0)
	})
}

// crashWith acquires the lock a n times in a process that then crashes.
func crashWith(t *testing.T, s *locktest.Server, n int, opts ...lock.Option) {
	c := s.Client()
	for range n {
		_, err := c.TryAcquire(t.Context(), "a", opts...)
		fixture.Must(t, err)
	}
	s.Partition(c)
}

// Shared holders survive an outage of half their lease, or a third of it while they have to take turns.
func TestSharedRenewal_Outage(t *testing.T) {
	for name, c := range map[string]struct {
		crashed, holders int
		apart, outage    time.Duration
	}{
		"ten apart":               {holders: 10, apart: 500 * time.Millisecond, outage: 7 * time.Second},
		"ten together":            {holders: 10, outage: 5 * time.Second},
		"one beside nine crashed": {crashed: 9, holders: 1, outage: 5 * time.Second},
	} {
		for begins := 4900 * time.Millisecond; begins < 7500*time.Millisecond; begins += 600 * time.Millisecond {
			simulate(t, name+"/"+begins.String(), func(t *testing.T, s *locktest.Server) {
				withPermits(s, 50)
				crashWith(t, s, c.crashed)
				var holds []*lock.Hold
				for range c.holders {
					holds = append(holds, s.Hold("a"))
					advance(c.apart)
				}
				s.SetLatency(locktest.Latency{Write: func() time.Duration { return 30 * time.Millisecond }})
				advance(begins)
				restore := s.Outage()
				advance(c.outage)
				restore()
				advance(9 * time.Second)
				wantNoErrors(t, concurrently(holds, causeOf))
				s.SetLatency(locktest.Latency{})
				advance(time.Second) // no write may outlast the test
			})
		}
	}
}

// A holder notices its revocation within a third of the lease, although it is not its turn to renew.
func TestSharedRenewal_RevokedHolderDoesNotWait(t *testing.T) {
	simulate(t, "eight crashed", func(t *testing.T, s *locktest.Server) {
		withPermits(s, 50)
		s.Hold("a", lock.Lease(time.Hour))
		client, _ := wiredClient(t, s)
		h := acquireEach(t, client, []string{"a"})[0]
		s.Revoke("a")
		began := time.Now()
		crashWith(t, s, 8, lock.Lease(12*time.Second))
		<-h.Context().Done()
		if took := time.Since(began); took > 5100*time.Millisecond {
			t.Errorf("the holder has worked for %s after its revocation", took)
		}
	})
}

// fullSemaphore makes a client wait for the busy semaphore a with many requests. One of the holders has crashed. It
// returns a function that waits for the requests.
func fullSemaphore(t *testing.T, s *locktest.Server, u *unluckyClient, requests int) (wait func()) {
	crashed, w := wiredClient(t, s)
	acquireEach(t, crashed, []string{"a"})
	w.fail(outages["silent"])
	s.Hold("a", lock.Lease(3*time.Second)) // its renewals show the lock as busy
	withPermits(s, bystanders+2)
	var running sync.WaitGroup
	for range requests {
		running.Go(func() { fixture.Must(t, u.Do(t.Context(), "a", nothing, lock.Wait(10*time.Minute))) })
	}
	return func() {
		running.Wait()
		w.fail(nil)
	}
}

// The waiters of a busy lock leave a crashed holder to the controller, unless that is down.
func TestBusyLock_CrashedHolder(t *testing.T) {
	const requests = 30
	simulate(t, "slow controller", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		wait := fullSemaphore(t, s, u, requests)
		advance(16 * time.Second)
		u.takeWrites()
		restart := s.StopController()
		advance(4500 * time.Millisecond)
		u.wantWrites(t, "")
		restart()
		wait()
	})
	simulate(t, "controller is down", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		began := time.Now()
		wait := fullSemaphore(t, s, u, 3)
		advance(time.Second)
		s.StopController()
		wait()
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("the requests took %s", took)
		}
	})
}

// Requests that found room, but then had to queue, share their client's polls.
func TestBusyLock_QueuedRequestsShareReads(t *testing.T) {
	const requests = 40
	simulate(t, "one permit", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		withPermits(s, bystanders+1)
		restart := s.StopController()
		time.AfterFunc(500*time.Millisecond, restart)
		var calls sync.WaitGroup
		calls.Go(func() {
			results := every(10*time.Millisecond, requests, func() error {
				return u.Do(t.Context(), "a", workFor(2*time.Second), lock.Wait(10*time.Minute))
			})
			wantNoErrors(t, results.errorsExcept(nil))
		})
		advance(600 * time.Millisecond)
		before := u.requests.Load()
		advance(1500 * time.Millisecond)
		if reads := u.requests.Load() - before; reads > 2 {
			t.Errorf("%d reads for %d waiting requests", reads, requests)
		}
		calls.Wait()
	})
}

// Without a controller, the count of waiters stays high. That must not keep requests with a short timeout from free permits.
func TestBusyLock_OutageAfterOverload(t *testing.T) {
	simulate(t, "outdated count", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		s.Hold("a", lock.Lease(3*time.Second))
		withPermits(s, bystanders+1)
		crowd, cancel := context.WithCancel(t.Context())
		other := s.Client()
		var calls sync.WaitGroup
		for range 100 {
			calls.Go(func() { _ = other.Do(crowd, "a", nothing) })
		}
		advance(5 * time.Second)
		s.StopController()
		cancel()
		calls.Wait()
		withPermits(s, 50)
		advance(10 * time.Second)
		results := every(time.Second, 10, func() error { return u.Do(t.Context(), "a", nothing, lock.Wait(2*time.Second)) })
		wantNoErrors(t, results.errorsExcept(nil))
	})
}

// The error of a lost hold names conflicts if they have kept it from renewing, and not if an outage has.
func TestSharedRenewal_LossNamesConflicts(t *testing.T) {
	for name, c := range map[string]struct {
		later         network // from a second after the first renewal
		wantConflicts bool
	}{
		"conflicts":           {later: respond(http.StatusConflict, 0), wantConflicts: true},
		"then a refusal":      {later: outages["refused"]},
		"then a silent fault": {later: outages["silent"]},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			u := newUnluckyClient(t, s)
			err := u.Do(t.Context(), "a", func(ctx context.Context, _ *lock.Hold) error {
				u.failMethod(http.MethodPut, respond(http.StatusConflict, 0))
				advance(6 * time.Second)
				u.failMethod(http.MethodPut, c.later)
				<-ctx.Done()
				u.failMethod(http.MethodPut, nil)
				return nil
			})
			wantIs(t, err, lock.ErrLost)
			if got := strings.Contains(fmt.Sprint(err), "renewals kept conflicting"); got != c.wantConflicts {
				t.Errorf("got %v", err)
			}
		})
	}
}
