package locktest_test

import (
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

const saleTimeout, saleWork = 2 * time.Second, 50 * time.Millisecond

// costPerByte is the API server's CPU time for a write. It amounts to half a millisecond per holder.
const costPerByte = 1200 * time.Nanosecond

// profile is the timing of a cluster's writes.
type profile string

const (
	// slowWrites take 15 to 40 ms, and one in a hundred takes 300 ms, as with a replicated etcd on network disks.
	slowWrites profile = "slow writes"
	// fastWrites take about 6 ms, as on a local control plane.
	fastWrites profile = "fast writes"
)

// sale is demand for the lock a, on a cluster with seeded latency.
type sale struct {
	t       *testing.T
	kind    string
	servers []*locktest.Server
	holders []holder
	cpus    chan struct{} // two per API server, so that needless requests delay the others
	random  *faults.Rand
	latency locktest.Latency
	work    time.Duration
	calls   sync.WaitGroup

	requests, conflicts, claims, served, failed atomic.Int64
	laterClaims                                 atomic.Int64 // of a quorum, outside its first cluster
}

func newSale(t *testing.T, s *locktest.Server, kind string, clients int) *sale {
	return slowWrites.newSale(t, s, kind, clients)
}

func (p profile) newSale(t *testing.T, s *locktest.Server, kind string, clients int) *sale {
	l := &sale{t: t, kind: kind, servers: []*locktest.Server{s}, work: saleWork, random: faults.NewRand(1, uint64(clients))}
	latency := locktest.Latency{Lag: 2 * time.Millisecond, Write: func() time.Duration { return faults.SlowWrite(l.random) }}
	if p == fastWrites {
		latency.Write = func() time.Duration { return 3 * time.Millisecond }
	}
	l.latency = latency
	switch kind {
	case "semaphore":
		s.Apply("a", v1alpha1.DistLockSpec{Capacity: new(int32(3))})
		l.work *= 3
	case "quorum":
		l.servers = append(l.servers, locktest.New(t, "a"), locktest.New(t, "a"))
	}
	l.cpus = make(chan struct{}, 2*len(l.servers))
	for range clients {
		h := holder{kind: kind}
		for i, server := range l.servers {
			server.SetLatency(latency)
			pass := l.pass
			if i > 0 {
				pass = l.passToLaterCluster
			}
			h.clients = append(h.clients, faultyClient(t, server, pass))
		}
		if kind == "quorum" {
			var err error
			h.quorum, err = lock.NewQuorum(h.clients...)
			fixture.Must(t, err)
		}
		l.holders = append(l.holders, h)
	}
	return l
}

// withLag returns the cluster's latency with a controller that takes this long to react.
func (l *sale) withLag(lag time.Duration) locktest.Latency {
	latency := l.latency
	latency.Lag = lag
	return latency
}

func (l *sale) upTo(d time.Duration) time.Duration { return l.random.Duration(d) }

func (l *sale) pass(next http.RoundTripper, req *http.Request) (*http.Response, error) {
	l.requests.Add(1)
	if req.Method == http.MethodPost {
		l.claims.Add(1)
	}
	cost := time.Millisecond + l.upTo(2*time.Millisecond)
	if req.Method != http.MethodGet {
		cost += time.Millisecond + time.Duration(req.ContentLength)*costPerByte
	}
	l.cpus <- struct{}{}
	advance(cost)
	<-l.cpus
	response, err := next.RoundTrip(req)
	if err == nil && response.StatusCode == http.StatusConflict {
		l.conflicts.Add(1)
	}
	return response, err
}

func (l *sale) passToLaterCluster(next http.RoundTripper, req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodPost {
		l.laterClaims.Add(1)
	}
	return l.pass(next, req)
}

// call makes one request, and reports whether it was served.
func (l *sale) call(client int, opts ...lock.Option) bool {
	h, err := l.holders[client%len(l.holders)].acquire(l.t.Context(), opts...)
	if err != nil {
		l.failed.Add(1)
		if !errors.Is(err, lock.ErrHeld) && !errors.Is(err, lock.ErrBusy) {
			l.t.Errorf("a timeout under contention: %v", err)
		}
		return false
	}
	l.served.Add(1)
	advance(l.work)
	if err := h.Release(l.t.Context()); err != nil {
		l.t.Error(err)
	}
	return true
}

// loop starts callers that make one request after another.
func (l *sale) loop(callers int, d time.Duration, opts ...lock.Option) {
	began := time.Now()
	for i := range callers {
		l.calls.Go(func() {
			for time.Since(began) < d {
				l.call(i, opts...)
			}
		})
	}
}

// capacity returns the sections per second of looping callers.
func (l *sale) capacity(callers int) float64 {
	const period = 3 * time.Second
	l.loop(callers, time.Second+period, lock.Wait(saleTimeout))
	advance(time.Second)
	l.served.Store(0)
	advance(period)
	defer l.calls.Wait()
	return float64(l.served.Load()) / period.Seconds()
}

// arrive starts requests at random intervals, and returns their number.
func (l *sale) arrive(perSecond float64, d time.Duration) (calls int) {
	for began := time.Now(); time.Since(began) < d; calls++ {
		client := int(l.upTo(time.Hour))
		l.calls.Go(func() { l.call(client, lock.Wait(saleTimeout)) })
		advance(l.upTo(time.Duration(2 * float64(time.Second) / perSecond)))
	}
	return calls
}

// A lock serves most of its capacity however much is requested. The excess fails cheaply and with the
// right error, and requests succeed again soon after the overload.
func TestOverload_ServesCapacity_Slow(t *testing.T) {
	for _, c := range []struct {
		writes          profile
		kind            string
		clients, factor int
		requestsPerCall float64 // at most
	}{
		{writes: slowWrites, kind: "mutex", clients: 3, factor: 10, requestsPerCall: 1},
		{writes: slowWrites, kind: "mutex", clients: 50, factor: 2, requestsPerCall: 6},
		{writes: slowWrites, kind: "semaphore", clients: 50, factor: 4, requestsPerCall: 4},
		{writes: fastWrites, kind: "mutex", clients: 3, factor: 2, requestsPerCall: 4},
		{writes: fastWrites, kind: "mutex", clients: 3, factor: 10, requestsPerCall: 1},
		{writes: fastWrites, kind: "mutex", clients: 50, factor: 2, requestsPerCall: 6},
		{writes: fastWrites, kind: "mutex", clients: 50, factor: 10, requestsPerCall: 2},
		{writes: fastWrites, kind: "mutex", clients: 500, factor: 4, requestsPerCall: 6},
		{writes: fastWrites, kind: "semaphore", clients: 50, factor: 4, requestsPerCall: 4},
		{writes: fastWrites, kind: "turn", clients: 500, factor: 4, requestsPerCall: 6},
		{writes: fastWrites, kind: "multi", clients: 3, factor: 10, requestsPerCall: 3},
		{writes: fastWrites, kind: "multi", clients: 50, factor: 4, requestsPerCall: 9},
		{writes: fastWrites, kind: "quorum", clients: 3, factor: 10, requestsPerCall: 3},
	} {
		simulate(t, fmt.Sprintf("%s/%s/%d clients/%dx", c.writes, c.kind, c.clients, c.factor), func(t *testing.T, s *locktest.Server) {
			const period = 8 * time.Second
			l := c.writes.newSale(t, s, c.kind, c.clients)
			capacity := l.capacity(6)
			l.arrive(capacity*float64(c.factor), 2*saleTimeout)
			l.served.Store(0)
			l.requests.Store(0)
			calls := l.arrive(capacity*float64(c.factor), period)
			share, cost := float64(l.served.Load())/period.Seconds()/capacity, float64(l.requests.Load())/float64(calls)
			t.Logf("%s served %.0f%% of %.1f sections per second, with %.1f requests per call", t.Name(), 100*share, capacity, cost)
			wantShare := 0.8
			if c.writes == slowWrites { // each write of 300 ms costs 4% of the period, and the capacity varies with them too
				wantShare = 0.65
			}
			if share < wantShare || cost > c.requestsPerCall {
				t.Errorf("want at least %.0f%%, with at most %.0f requests per call", 100*wantShare, c.requestsPerCall)
			}
			recovery := 2 * saleTimeout
			if c.kind == "multi" { // a client rests for up to three timeouts after its last one
				recovery *= 2
			}
			l.arrive(capacity/2, recovery+saleTimeout)
			l.failed.Store(0)
			l.calls.Wait()
			if l.failed.Load() > 0 {
				t.Errorf("%d calls failed that arrived over %s after the overload", l.failed.Load(), recovery)
			}
		})
	}
}

// With fast writes, ten permits serve at least seven times as much as one.
func TestSemaphore_ScalesWithPermits(t *testing.T) {
	simulate(t, "three clients", func(t *testing.T, s *locktest.Server) {
		l := fastWrites.newSale(t, s, "mutex", 3)
		mutex := l.capacity(6)
		s.Apply("a", v1alpha1.DistLockSpec{Capacity: new(int32(10))})
		l.claims.Store(0)
		semaphore := l.capacity(20)
		t.Logf("%.0f and %.0f sections per second, %d claims", mutex, semaphore, l.claims.Load())
		if semaphore < 7*mutex || l.failed.Load() > 0 {
			t.Errorf("want seven times as many, and no failures instead of %d", l.failed.Load())
		}
	})
}
