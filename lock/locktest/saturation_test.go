package locktest_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/load"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// The CPU time that a small control plane needs. A status update with 50 holders takes about 100 ms, even if it conflicts.
const (
	requestCost      = 6 * time.Millisecond
	claimWriteCost   = 5 * time.Millisecond
	updateByteCost   = 5 * time.Microsecond
	responseByteCost = 250 * time.Nanosecond
)

// smallServer is an API server with two CPUs, which the requests of the clients and of the controller share.
type smallServer struct{ cpus chan struct{} }

func newSmallServer(t *testing.T, s *locktest.Server) smallServer {
	server := smallServer{cpus: make(chan struct{}, 2)}
	random := faults.NewRand(1, 1)
	s.SetLatency(locktest.Latency{
		Lag:   2 * time.Millisecond,
		Write: func() time.Duration { return faults.SlowWrite(random) },
		Process: func(status v1alpha1.DistLockStatus) {
			body, _ := json.Marshal(status)
			server.compute(t.Context(), time.Duration(len(body))*updateByteCost)
		},
	})
	return server
}

// clientsOfSmallServer returns n clients that share one smallServer.
func clientsOfSmallServer(t *testing.T, s *locktest.Server, n int) []*lock.Client {
	server := newSmallServer(t, s)
	clients := make([]*lock.Client, n)
	for i := range clients {
		clients[i] = faultyClient(t, s, server.serve)
	}
	return clients
}

// compute uses CPU time in slices, so that concurrent requests slow each other.
func (s smallServer) compute(ctx context.Context, cost time.Duration) {
	const slice = 5 * time.Millisecond
	for ; cost > 0 && ctx.Err() == nil; cost -= slice {
		s.cpus <- struct{}{}
		advance(min(cost, slice))
		<-s.cpus
	}
}

func (s smallServer) serve(next http.RoundTripper, req *http.Request) (*http.Response, error) {
	cost := requestCost
	switch req.Method {
	case http.MethodPut:
		cost += time.Duration(req.ContentLength) * updateByteCost
	case http.MethodPost, http.MethodPatch, http.MethodDelete:
		cost += claimWriteCost
	}
	s.compute(req.Context(), cost)
	response, err := next.RoundTrip(req)
	if err == nil {
		ctx := req.Context()
		response.Body = costlyBody{response.Body, func(n int) { s.compute(ctx, time.Duration(n)*responseByteCost) }}
	}
	return response, err
}

// costlyBody charges for each byte of a response or watch.
type costlyBody struct {
	io.ReadCloser
	charge func(bytes int)
}

func (b costlyBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.charge(n)
	return n, err
}

// An overloaded semaphore keeps its long holders and keeps serving requests, although a few concurrent writes would
// saturate the API server. Each request that is not served reports contention.
func TestBusyLock_SmallAPIServer_Slow(t *testing.T) {
	const longHolders, minPerSecond = 10, 12
	simulate(t, "30 clients", func(t *testing.T, s *locktest.Server) {
		withPermits(s, 50)
		clients := clientsOfSmallServer(t, s, longHolders+30)
		w := &load.Workload{
			Clients: clients[longHolders:], Lock: "a", Permits: 50, MinWork: 200 * time.Millisecond, ExtraWork: 800 * time.Millisecond,
			Timeout: 10 * time.Second, WarmUp: 8 * time.Second, Period: 13 * time.Second,
		}
		r := w.HoldDuring(t.Context(), clients[:longHolders], func() load.Result { return w.Arrive(t.Context(), 100) })
		t.Logf("%.1f requests were served per second, and %d holders lost", r.PerSecond, r.Lost)
		if r.Lost > 0 || r.PerSecond < minPerSecond {
			t.Errorf("want at least %d per second, and no lost holder", minPerSecond)
		}
		fixture.Must(t, r.Err)
	})
}

// Callers that cancel overload a semaphore. It keeps its long holders and serves most of its capacity of about 35 requests
// per second, and also a caller that never gives up.
func TestBusyLock_CallersCancel_Slow(t *testing.T) {
	const longHolders, minPerSecond, patience = 3, 20, 4 * time.Second
	simulate(t, "60 requests per second", func(t *testing.T, s *locktest.Server) {
		withPermits(s, 50)
		clients := clientsOfSmallServer(t, s, longHolders+10)
		w := &load.Workload{
			Clients: clients[longHolders:], Lock: "a", Permits: 50, MinWork: 200 * time.Millisecond, ExtraWork: 800 * time.Millisecond,
			Timeout: patience, GiveUp: load.CancelWait, WarmUp: 12 * time.Second, Period: 10 * time.Second,
		}
		var patientWait time.Duration
		patient := background(func() error {
			advance(w.WarmUp)
			began := time.Now()
			return w.Clients[0].Do(t.Context(), "a", func(context.Context, *lock.Hold) error {
				patientWait = time.Since(began)
				return nil
			})
		})
		r := w.HoldDuring(t.Context(), clients[:longHolders], func() load.Result { return w.Arrive(t.Context(), 60) })
		fixture.Must(t, <-patient)
		t.Logf("%.1f requests were served per second, %d holders were lost, and the patient caller waited for %s", r.PerSecond, r.Lost, patientWait)
		if r.Lost > 0 || r.PerSecond < minPerSecond || patientWait > w.Period {
			t.Errorf("want at least %d per second, no lost holder, and the patient caller served during the overload", minPerSecond)
		}
		fixture.Must(t, r.Err)
	})
}

// waysToGiveUp return a context that ends after the given time.
var waysToGiveUp = map[string]func(*testing.T, time.Duration) context.Context{"timeout": within, "cancellation": canceledAfter}

// A request that gives up while the controller is granting it leaves nothing behind, and does not write to the lock.
func TestBusyLock_TimeoutDuringGrant(t *testing.T) {
	for cause, giveUp := range waysToGiveUp {
		simulate(t, cause, func(t *testing.T, s *locktest.Server) {
			u := newUnluckyClient(t, s)
			withPermits(s, bystanders+1)
			holder := s.Hold("a")
			result := background(func() error { return u.Do(giveUp(t, 2*time.Second), "a", nothing) })
			advance(1800 * time.Millisecond)
			s.SetLatency(locktest.Latency{
				Lag: time.Millisecond, Write: func() time.Duration { return 30 * time.Millisecond },
				Process: func(v1alpha1.DistLockStatus) { advance(300 * time.Millisecond) },
			})
			withPermits(s, bystanders+2)
			wantIs(t, <-result, lock.ErrHeld)
			advance(200 * time.Millisecond)
			if n := len(s.Status("a").Holders); n != bystanders+2 {
				t.Fatalf("the request was not granted: the lock has %d holders", n)
			}
			advance(2 * time.Second)
			u.wantWrites(t, "POST,PATCH,DELETE")
			fixture.Must(t, holder.Release(t.Context()))
			if isHeld(s) {
				t.Error("the lock is still held")
			}
		})
	}
}

// A request that has timed out leaves the stored queue even if no controller removes it.
func TestBusyLock_TimeoutWithoutController(t *testing.T) {
	simulate(t, "queued", func(t *testing.T, s *locktest.Server) {
		u := newUnluckyClient(t, s)
		withPermits(s, bystanders)
		time.AfterFunc(time.Second, func() { s.StopController() })
		wantIs(t, u.Do(t.Context(), "a", nothing, lock.Wait(2*time.Second)), lock.ErrHeld)
		advance(3 * time.Second)
		u.wantWrites(t, "POST,PATCH,DELETE,PUT")
		if queue := s.Status("a").Queue; len(queue) > 0 {
			t.Errorf("the queue has %v", queue)
		}
	})
}

// A request gives up while one slow write of the controller is granting it. The permit is free soon after that write.
func TestBusyLock_GiveUpDuringSlowGrant(t *testing.T) {
	const patience = 200 * time.Millisecond
	for cause, giveUp := range waysToGiveUp {
		for _, write := range []time.Duration{1500 * time.Millisecond, 4 * time.Second, 9 * time.Second} {
			simulate(t, cause+"/"+write.String(), func(t *testing.T, s *locktest.Server) {
				u := newUnluckyClient(t, s)
				token := s.Status("a").FencingToken
				s.SetLatency(locktest.Latency{
					Lag: time.Millisecond, Write: func() time.Duration { return 30 * time.Millisecond },
					Process: func(v1alpha1.DistLockStatus) { advance(write) },
				})
				stored := time.Now().Add(write)
				u.failMethod(http.MethodPut, respond(http.StatusConflict, 0)) // the request must not acquire the lock itself
				ctx := giveUp(t, patience)
				err := u.Do(ctx, "a", nothing)
				wantIs(t, err, ctx.Err())
				u.failMethod(http.MethodPut, nil)
				s.SetLatency(locktest.Latency{Lag: time.Millisecond, Write: func() time.Duration { return 30 * time.Millisecond }})
				advance(time.Until(stored) + 2*time.Second)
				if s.Status("a").FencingToken == token {
					t.Fatal("the request was not granted")
				}
				if isHeld(s) {
					t.Error("the unused permit is still held")
				}
			})
		}
	}
}
