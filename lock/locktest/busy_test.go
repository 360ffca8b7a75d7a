package locktest_test

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/load"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// bystanders is the number of other holders, which makes a semaphore large enough to be busy.
const bystanders = 4

// isHeld reports whether the semaphore has a holder besides the bystanders.
func isHeld(s *locktest.Server) bool { return len(s.Status("a").Holders) > bystanders }

// unluckyClient has just lost a race for the semaphore a, so it takes that lock for busy. It records its writes,
// except for the renewals of waiting claims.
type unluckyClient struct {
	*lock.Client
	*wire

	mu     sync.Mutex
	writes []string
	faults map[string]network // by method
}

func newUnluckyClient(t *testing.T, s *locktest.Server) *unluckyClient {
	withPermits(s, 10)
	for range bystanders {
		s.Hold("a", lock.Lease(time.Hour))
	}
	advance(2 * time.Second)
	s.SetLatency(locktest.Latency{Lag: time.Millisecond, Write: func() time.Duration { return 30 * time.Millisecond }})
	u := &unluckyClient{faults: map[string]network{}}
	u.Client, u.wire = wiredClient(t, s)
	u.failIf(func(req *http.Request) network {
		u.mu.Lock()
		defer u.mu.Unlock()
		if req.Method != http.MethodGet && !isClaimRenewal(req) {
			u.writes = append(u.writes, req.Method)
		}
		return u.faults[req.Method]
	})
	u.failMethod(http.MethodPut, respond(http.StatusConflict, 0))
	fixture.Must(t, u.Do(t.Context(), "a", nothing))
	u.failMethod(http.MethodPut, nil)
	u.takeWrites()
	return u
}

func (u *unluckyClient) failMethod(method string, to network) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.faults[method] = to
}

// takeWrites returns the methods of the writes since the last call, once the cleanup has finished.
func (u *unluckyClient) takeWrites() string {
	advance(100 * time.Millisecond)
	u.mu.Lock()
	defer u.mu.Unlock()
	defer func() { u.writes = nil }()
	return strings.Join(u.writes, ",")
}

func (u *unluckyClient) wantWrites(t *testing.T, want string) {
	t.Helper()
	if got := u.takeWrites(); got != want {
		t.Errorf("the client sent %q, want %q", got, want)
	}
}

// A client that has met another writer only writes its claims, until the lock is quiet. A try-lock stays direct.
func TestBusyLock_ClaimsUntilQuiet(t *testing.T) {
	simulate(t, "semaphore", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		fixture.Must(t, u.Do(t.Context(), "a", nothing))
		if isHeld(s) {
			t.Error("Do has returned before the lock showed the release")
		}
		u.wantWrites(t, "POST,PATCH,DELETE")
		fixture.Must(t, u.TryDo(t.Context(), "a", nothing))
		u.wantWrites(t, "PUT,PUT")
		advance(10 * time.Second)
		fixture.Must(t, u.Do(t.Context(), "a", nothing))
		u.wantWrites(t, "PUT,PUT")
	})
}

// A long hold is released through its claim if the lock turns out to be busy.
func TestBusyLock_ReleaseAfterLostRace(t *testing.T) {
	simulate(t, "long hold", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		h := acquireEach(t, u.Client, []string{"a"})[0]
		advance(12 * time.Second)
		fixture.Must(t, s.Client().Do(t.Context(), "a", nothing))
		u.failMethod(http.MethodPut, respond(http.StatusConflict, 0))
		fixture.Must(t, h.Release(within(t, time.Second)))
		if isHeld(s) {
			t.Error("the lock is still held")
		}
	})
}

// Whatever keeps a claim from working, the call succeeds with direct writes, and the next one does not wait again.
func TestBusyLock_FallsBackToDirectWrites(t *testing.T) {
	for name, fault := range map[string]func(*locktest.Server, *unluckyClient){
		"controller is down": func(s *locktest.Server, _ *unluckyClient) { s.StopController() },
		"patch is forbidden": func(_ *locktest.Server, u *unluckyClient) {
			u.failMethod(http.MethodPatch, respond(http.StatusForbidden, 0))
		},
		"claims exceed a quota": func(_ *locktest.Server, u *unluckyClient) {
			u.failMethod(http.MethodPost, respond(http.StatusForbidden, 0))
		},
	} {
		for _, timeout := range []time.Duration{time.Minute, 600 * time.Millisecond} {
			simulate(t, name+"/"+timeout.String(), func(t *testing.T, s *locktest.Server) {
				u := newUnluckyClient(t, s)
				fault(s, u)
				began := time.Now()
				fixture.Must(t, u.Do(t.Context(), "a", nothing, lock.Wait(timeout)))
				if took := time.Since(began); took > 1500*time.Millisecond || isHeld(s) {
					t.Errorf("after %s, the lock has %v", took, s.Status("a").Holders)
				}
				u.takeWrites()
				fixture.Must(t, u.Do(t.Context(), "a", nothing))
				u.wantWrites(t, "PUT,PUT")
			})
		}
	}
}

// A release through a claim succeeds only once the lock is free, whatever becomes of the patch.
func TestBusyLock_ReleaseUnderFaults(t *testing.T) {
	for name, fault := range map[string]func(*locktest.Server, *unluckyClient){
		"controller stops": func(s *locktest.Server, _ *unluckyClient) { s.StopController() },
		"claim is gone": func(_ *locktest.Server, u *unluckyClient) {
			u.failMethod(http.MethodPatch, respond(http.StatusNotFound, 0))
		},
		"lost request": func(_ *locktest.Server, u *unluckyClient) { u.failMethod(http.MethodPatch, outages["silent"]) },
		"lost response": func(s *locktest.Server, u *unluckyClient) {
			u.failMethod(http.MethodPatch, func(req *http.Request) (*http.Response, error) { return loseResponse(s.Config().Transport, req) })
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			u := newUnluckyClient(t, s)
			h := acquireEach(t, u.Client, []string{"a"})[0]
			fault(s, u)
			fixture.Must(t, h.Release(t.Context()))
			if isHeld(s) {
				t.Error("the lock is still held")
			}
		})
	}
}

// A hold that was removed before its holder stated the release is reported as lost, as with a direct release.
func TestBusyLock_ReleaseReportsEarlierLoss(t *testing.T) {
	simulate(t, "before the watch", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		wantIs(t, u.Do(t.Context(), "a", func(context.Context, *lock.Hold) error {
			s.Expire("a") //nolint:contextcheck // an administrator does this
			return nil
		}), lock.ErrLost)
	})
	simulate(t, "before the patch", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		u.failMethod(http.MethodPatch, func(req *http.Request) (*http.Response, error) {
			s.Expire("a")
			return s.Config().Transport.RoundTrip(req)
		})
		wantIs(t, u.Do(t.Context(), "a", nothing), lock.ErrLost)
	})
}

// The lock is deleted while a release starts its watch. Another request finds it missing, but the watch cache is behind.
func TestBusyLock_DeletedDuringRelease(t *testing.T) {
	simulate(t, "stale watch", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		h := acquireEach(t, u.Client, []string{"a"})[0]
		u.failMethod(http.MethodGet, func(watch *http.Request) (*http.Response, error) {
			u.failMethod(http.MethodGet, respond(http.StatusNotFound, 0))
			u.failMethod(http.MethodPut, respond(http.StatusNotFound, 0))
			wantIs(t, u.TryDo(watch.Context(), "a", nothing), lock.ErrNoLock)
			return s.Config().Transport.RoundTrip(watch)
		})
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	})
}

func (l *sale) clients() (clients []*lock.Client) {
	for _, h := range l.holders {
		clients = append(clients, h.clients[0])
	}
	return clients
}

// A semaphore with permits to spare serves every request and keeps its long holders. Without the controller it keeps them
// too, but some requests lose every race.
func TestBusyLock_RoomySemaphore_Slow(t *testing.T) {
	const longHolders = 3
	for name, c := range map[string]struct {
		clients         int
		stopsController bool
		servedPercent   float64       // at least
		medianWait      time.Duration // at most
	}{
		"40 clients":    {clients: 40, servedPercent: 100, medianWait: 6 * 30 * time.Millisecond},
		"no controller": {clients: 10, stopsController: true, servedPercent: 90, medianWait: 3 * time.Second},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			withPermits(s, 50)
			clients := newSale(t, s, "mutex", longHolders+c.clients).clients()
			if c.stopsController {
				s.StopController()
			}
			w := &load.Workload{
				Clients: clients[longHolders:], Lock: "a", Permits: 50, MinWork: 200 * time.Millisecond, ExtraWork: 800 * time.Millisecond,
				Timeout: 10 * time.Second, Period: 16 * time.Second,
			}
			r := w.HoldDuring(t.Context(), clients[:longHolders], func() load.Result { return w.Arrive(t.Context(), 15) })
			t.Logf("%.0f%% served, with a median wait of %s", r.ServedPercent(), r.MedianWait())
			if r.Err != nil || r.Lost > 0 || r.ServedPercent() < c.servedPercent || r.MedianWait() > c.medianWait {
				t.Errorf("%d holders lost, and error %v; want %.0f%% served, with a median wait of %s", r.Lost, r.Err, c.servedPercent, c.medianWait)
			}
		})
	}
}

// The arrivals of a few callers do not make the controller collide with each release.
func TestMutex_ShortQueue(t *testing.T) {
	simulate(t, "six callers", func(t *testing.T, s *locktest.Server) {
		l := newSale(t, s, "mutex", 6)
		w := &load.Workload{Clients: l.clients(), Lock: "a", Permits: 1, MinWork: saleWork, Timeout: time.Minute, WarmUp: time.Second, Period: 15 * time.Second}
		r := w.Loop(t.Context(), 6)
		const write = 32 * time.Millisecond
		share := r.PerSecond * (saleWork + write).Seconds()
		if r.Err != nil || share < 0.85 {
			t.Errorf("%.0f%% of one section per work and write, and error %v", 100*share, r.Err)
		}
	})
}
