package locktest_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"path"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

var outages = map[string]network{
	"refused": func(*http.Request) (*http.Response, error) { return nil, &net.OpError{Op: "dial", Err: io.EOF} },
	"reset":   func(*http.Request) (*http.Response, error) { return nil, io.ErrUnexpectedEOF },
	"silent": func(req *http.Request) (*http.Response, error) {
		<-req.Context().Done()
		return nil, req.Context().Err()
	},
}

type switchboard struct {
	down     atomic.Bool
	requests atomic.Int64
}

func eachOutage(t *testing.T, test func(*testing.T, *locktest.Server, holder, *switchboard)) {
	for name, fail := range outages {
		for _, kind := range kinds {
			simulate(t, name+"/"+kind, func(t *testing.T, s *locktest.Server) {
				board := &switchboard{}
				test(t, s, newHolder(t, kind, s, func(s *locktest.Server, opts ...lock.ClientOption) *lock.Client {
					return faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
						board.requests.Add(1)
						if board.down.Load() {
							return fail(req)
						}
						return next.RoundTrip(req)
					}, opts...)
				}), board)
			})
		}
	}
}

// wantUnavailable checks that a call reports the outage within half a second of its deadline.
func wantUnavailable(t *testing.T, timeout time.Duration, call func(context.Context) error) {
	t.Helper()
	began := time.Now()
	err := call(within(t, timeout))
	if took := time.Since(began); !errors.Is(err, lock.ErrUnavailable) || errors.Is(err, lock.ErrHeld) || took > timeout+500*time.Millisecond {
		t.Errorf("after %s: %v", took, err)
	}
}

func (h holder) cycle(ctx context.Context) error {
	held, err := h.acquire(ctx)
	if err != nil {
		return err
	}
	return held.Release(ctx)
}

// An outage is reported at the deadline, and never as a held lock.
func TestOutage_ReportedAtDeadline(t *testing.T) {
	eachOutage(t, func(t *testing.T, _ *locktest.Server, h holder, board *switchboard) {
		for range 2 { // without and with a cached lock
			board.down.Store(true)
			wantUnavailable(t, time.Second, h.cycle)
			board.down.Store(false)
			fixture.Must(t, h.cycle(t.Context()))
			advance(time.Minute)
		}
		held, err := h.acquire(t.Context())
		fixture.Must(t, err)
		board.down.Store(true)
		wantUnavailable(t, time.Second, held.Check)
		wantUnavailable(t, time.Second, held.Release)
		wantUnavailable(t, time.Second, h.clients[0].Close)
		wantUnavailable(t, 10*time.Second, func(ctx context.Context) error { return h.clients[0].Close(context.WithoutCancel(ctx)) })
	})
}

// A waiter reports an outage that outlasts its observation of the lock.
func TestOutage_LongerThanLastObservation(t *testing.T) {
	eachOutage(t, func(t *testing.T, s *locktest.Server, h holder, board *switchboard) {
		_, err := h.acquire(t.Context())
		fixture.Must(t, err)
		if _, ok := errors.AsType[*lock.HeldError](h.cycle(within(t, time.Second))); !ok {
			t.Error("a held lock is not reported")
		}
		time.AfterFunc(time.Second, func() { board.down.Store(true) })
		wantUnavailable(t, time.Minute, h.cycle)
		advance(10 * time.Minute)
		before := board.requests.Load()
		advance(time.Hour)
		if board.requests.Load() != before {
			t.Error("the cleanup is unbounded")
		}
	})
}

// The error blames the controller only if it is stopped.
func TestOutage_ControllerBlamedOnlyIfStopped(t *testing.T) {
	simulate(t, "stopped", func(t *testing.T, s *locktest.Server) {
		s.StopController()
		for _, names := range [][]string{{"a.new"}, {"a", "b"}, {"a.1", "a.2"}} {
			wantUnavailable(t, 3*time.Second, func(ctx context.Context) error {
				_, err := s.Client().AcquireAll(ctx, names)
				wantIs(t, err, lockerr.ErrNoController)
				return err
			})
		}
	})
	simulate(t, "released at the deadline", func(t *testing.T, s *locktest.Server) {
		h := s.Hold("b")
		s.StopController()
		time.AfterFunc(4*time.Second, func() { _ = h.Release(t.Context()) })
		_, err := s.Client().AcquireAll(within(t, 5*time.Second), []string{"a", "b"})
		if held, ok := errors.AsType[*lock.HeldError](err); !ok || held.Lock != "b" {
			t.Errorf("got %v", err)
		}
	})
}

// A new key costs three requests and no sleep.
func TestPerKey_NewKeyCostsThreeRequests(t *testing.T) {
	simulate(t, "known parent", func(t *testing.T, s *locktest.Server) {
		var requests atomic.Int32
		c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			requests.Add(1)
			return next.RoundTrip(req)
		})
		for i, want := range []int32{4, 3, 3} {
			began := time.Now()
			_, err := c.TryAcquire(t.Context(), lock.Key("a", strconv.Itoa(i)))
			if got := requests.Swap(0); err != nil || got != want || time.Since(began) > 0 {
				t.Errorf("key %d: %d requests in %s: %v", i, got, time.Since(began), err)
			}
		}
	})
}

// A request for a busy lock begins without a read. It still fails at once in an outage, unless it has Wait.
func TestOutage_BusyLock(t *testing.T) {
	for name, c := range map[string]struct {
		full    bool
		timeout time.Duration
	}{
		"free permits":           {timeout: time.Minute},
		"full":                   {full: true, timeout: time.Minute},
		"full, no time to queue": {full: true, timeout: 400 * time.Millisecond},
	} {
		begin := func(t *testing.T, s *locktest.Server) (_ *unluckyClient, restore func()) {
			u := newUnluckyClient(t, s)
			if c.full {
				withPermits(s, bystanders)
				for range 5 {
					background(func() error { return s.Client().Do(within(t, 2*time.Second), "a", nothing) })
				}
				advance(time.Second)
				wantIs(t, u.TryDo(t.Context(), "a", nothing), lock.ErrHeld)
			}
			advance(200 * time.Millisecond)
			return u, s.Outage()
		}
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			u, restore := begin(t, s)
			began := time.Now()
			err := u.Do(within(t, c.timeout), "a", nothing)
			if took := time.Since(began); !errors.Is(err, lock.ErrUnavailable) || took > 200*time.Millisecond {
				t.Errorf("after %s: %v", took, err)
			}
			restore()
			advance(5 * time.Second) // no call may outlast the test
		})
		simulate(t, name+"/Wait", func(t *testing.T, s *locktest.Server) {
			u, restore := begin(t, s)
			withPermits(s, 10)
			time.AfterFunc(3*time.Second, restore)
			fixture.Must(t, u.Do(t.Context(), "a", nothing, lock.Wait(time.Minute)))
			advance(5 * time.Second)
		})
	}
}

// A claim can expire while its creation is being retried. The request then creates another, and keeps waiting.
func TestOutage_ClaimExpiresAfterLostResponse(t *testing.T) {
	for kind, locks := range map[string][]string{"one lock": {"a"}, "two locks": {"a", "b"}} {
		simulate(t, kind, func(t *testing.T, s *locktest.Server) {
			var created, expired atomic.Bool
			c := faultyClient(t, s, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
				collection, name := path.Split(req.URL.Path)
				switch {
				case req.Method == http.MethodPost && !created.Swap(true):
					return loseResponse(next, req)
				case req.Method == http.MethodGet && path.Base(collection) == "lockclaims" && !expired.Swap(true):
					deleteClaim(t, s, name)
				}
				return next.RoundTrip(req)
			})
			holder := s.Hold("a")
			time.AfterFunc(20*time.Second, func() { _ = holder.Release(t.Context()) })

			h, err := c.AcquireAll(within(t, time.Minute), locks)
			fixture.Must(t, err)
			fixture.Must(t, h.Release(t.Context()))
			if !expired.Load() {
				t.Error("the client did not look for its claim")
			}
		})
	}
}
