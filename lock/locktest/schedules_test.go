package locktest_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

var seeds = flag.Uint64("seeds", 2, "schedules per pair of options")

// features are the options, and the other choices that change a request's path through the client.
var features = []struct {
	name   string
	option lock.Option
}{
	{"Wait", lock.Wait(3 * time.Second)},
	{"Lease", lock.Lease(4 * time.Second)},
	{"Ahead", lock.Ahead(time.Minute)},
	{"Shared", lock.Shared()},
	{"Exclusive", lock.Exclusive()},
	{"Permits", lock.Permits(2)},
	{"OnWait", lock.OnWait(func(lock.Waiting) {})},
	{"LocalTurns", lock.LocalTurns(5 * time.Second)},
	{"Reentrant", lock.Reentrant()},
	{"Once", nil},
	{"Sessions", nil},
	{"Key", nil},
	{"Try", nil},
	{"All", nil},
}

var invalidPairs = strings.Fields(`Exclusive+Permits Shared+Once Permits+Once Reentrant+Once Shared+LocalTurns Permits+LocalTurns
	LocalTurns+Once OnWait+LocalTurns Permits+All OnWait+All LocalTurns+All Once+All`)

// eachPair calls f with a workload for every pair of features and every seed. A seed determines the
// workload and the faults. The client's jitter and Go's scheduler still vary.
func eachPair(f func(name string, w *workload)) {
	for seed := range *seeds {
		for i, a := range features {
			for j, b := range features[i+1:] {
				w := &workload{pair: a.name + "+" + b.name, seed: seed<<16 | uint64(i<<8|j)}
				w.options = slices.DeleteFunc([]lock.Option{a.option, b.option}, func(o lock.Option) bool { return o == nil })
				f(fmt.Sprint(w.pair, "/", seed), w)
			}
		}
	}
}

// Every pair of options is safe under random faults.
func TestOptionPairs_RandomFaults(t *testing.T) {
	eachPair(func(name string, w *workload) {
		simulate(t, name, func(t *testing.T, s *locktest.Server) { w.run(t, s, 0) })
	})
}

// The same holds while the clients serve 2,000 concurrent calls on other locks. That takes seconds, so
// each seed tests another pair.
func TestOptionPairs_ThousandsOfCalls_Slow(t *testing.T) {
	pairs, n := len(features)*(len(features)-1)/2, 0
	eachPair(func(name string, w *workload) {
		if seed := n / pairs; n%pairs == (seed*37+10)%pairs { // 37 is coprime with the number of pairs
			simulate(t, name, func(t *testing.T, s *locktest.Server) { w.run(t, s, crowdSize) })
		}
		n++
	})
}

const capacity = 3

// workload has clients that use a pair of features compete with plain Exclusive clients.
type workload struct {
	t       *testing.T
	server  *locktest.Server
	pair    string
	options []lock.Option
	seed    uint64
	lock    string
	second  string // for a multi-lock acquisition
	calm    atomic.Bool

	mu      sync.Mutex
	working map[*lock.Hold]int // permits
	writer  *lock.Hold         // the last Exclusive hold
	done    map[string]bool
}

func (w *workload) has(feature string) bool {
	return slices.Contains(strings.Split(w.pair, "+"), feature)
}

func (w *workload) random(stream int) *rand.Rand {
	return rand.New(rand.NewPCG(w.seed, uint64(stream)))
}

func upTo(r *rand.Rand, d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }

// createLocks creates the locks of a workload.
func (w *workload) createLocks(t *testing.T, s *locktest.Server, name string) {
	w.t, w.server, w.working, w.done = t, s, map[*lock.Hold]int{}, map[string]bool{}
	s.Apply(name, v1alpha1.DistLockSpec{PerKey: w.has("Key"), Remember: 100, Capacity: new(int32(capacity)), MaxHoldSeconds: new(int32(18))})
	if w.lock, w.second = name, name+"-second"; w.has("Key") {
		w.lock = lock.Key(name, "user:42")
	}
	s.Apply(w.second, v1alpha1.DistLockSpec{})
}

// startCrowd starts concurrent calls, four on each lock, and returns their workloads.
func (w *workload) startCrowd(workers *sync.WaitGroup, clients []*lock.Client, calls int) (crowd []*workload) {
	for i := range calls / 4 {
		other := &workload{pair: w.pair, options: w.options}
		other.createLocks(w.t, w.server, fmt.Sprint("crowd-", i))
		crowd = append(crowd, other)
		for j := range 4 {
			workers.Go(func() { other.attempt(w.random(100+4*i+j), clients[j%len(clients)], true, "work") })
		}
	}
	return crowd
}

func (w *workload) run(t *testing.T, s *locktest.Server, crowdCalls int) {
	w.createLocks(t, s, "a")
	if slices.Contains(invalidPairs, w.pair) {
		_, err := w.acquire(t.Context(), s.Client(), "work")
		wantIs(t, err, lock.ErrInvalid)
		return
	}
	var workers sync.WaitGroup
	clients := []*lock.Client{w.client(0), w.client(1), w.client(2)}
	for i := range 6 {
		workers.Go(func() {
			for r, round := w.random(10+i), 0; round < 6; round++ {
				w.attempt(r, clients[i/2], i < 5, strconv.Itoa(round))
				advance(upTo(r, 5*time.Second))
			}
		})
	}
	crowd := w.startCrowd(&workers, clients, crowdCalls)
	r := w.random(20)
	for _, fault := range []func() func(){s.StopController, s.Outage} {
		advance(upTo(r, 40*time.Second))
		restore := fault()
		advance(upTo(r, 20*time.Second))
		restore()
	}
	workers.Wait()
	w.calm.Store(true)
	advance(time.Minute)
	for _, each := range append(crowd, w) {
		if s.Held(each.lock) || s.Held(each.second) || s.Status(each.lock).Waiting > 0 {
			t.Errorf("left behind on %s: %+v", each.lock, s.Status(each.lock))
		}
	}
	advance(time.Minute)
	if !w.has("Sessions") { // a session keeps renewing
		wantNoGoroutines(t, "idle clients")
	}
	for i, c := range clients {
		h, err := w.acquire(within(t, time.Minute), c, fmt.Sprint("last-", i))
		fixture.Must(t, err)
		fixture.Must(t, errors.Join(h.Complete(t.Context()), c.Close(t.Context())))
	}
	wantNoGoroutines(t, "closed clients")
}

// client returns a client whose requests are delayed, throttled, lost before or after they are stored, or partitioned.
func (w *workload) client(n int) *lock.Client {
	var opts []lock.ClientOption
	if w.has("Sessions") {
		opts = append(opts, lock.Sessions("sessions"))
	}
	var mu sync.Mutex
	r := w.random(n)
	during := func(d time.Duration) func() bool {
		start := time.Now().Add(upTo(r, 2*time.Minute))
		return func() bool { return time.Since(start) > 0 && time.Since(start) < d }
	}
	partitioned, throttled := during(20*time.Second), during(5*time.Second)
	latency := []time.Duration{80 * time.Millisecond, 80 * time.Millisecond, 600 * time.Millisecond}[r.IntN(3)]
	return faultyClient(w.t, w.server, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		mu.Lock()
		delay, fault := upTo(r, latency), r.IntN(40)
		mu.Unlock()
		if w.calm.Load() { // the seven requests of a multi-lock acquisition must fit into its Wait
			delay /= 4
		}
		select {
		case <-time.After(delay):
		case <-req.Context().Done():
		}
		switch {
		case w.calm.Load():
		case fault == 0, partitioned():
			return outages["silent"](req)
		case fault == 1:
			if response, err := next.RoundTrip(req); err == nil {
				_ = response.Body.Close()
			}
			return outages["reset"](req)
		case fault == 2, throttled():
			return respond(http.StatusTooManyRequests, 1)(req)
		}
		return next.RoundTrip(req)
	}, opts...)
}

func (w *workload) acquire(ctx context.Context, c *lock.Client, work string) (*lock.Hold, error) {
	opts := slices.Clone(w.options)
	if w.has("Once") {
		opts = append(opts, lock.Once(work))
	}
	switch {
	case w.has("All"):
		return c.AcquireAll(ctx, []string{w.lock, w.second}, opts...)
	case w.has("Try"):
		return c.TryAcquire(ctx, w.lock, opts...)
	}
	return c.Acquire(ctx, w.lock, opts...)
}

func (w *workload) permits() int {
	switch {
	case w.has("Exclusive"), w.has("Once"), w.has("LocalTurns"):
		return capacity
	case w.has("Permits"):
		return 2
	}
	return 1
}

func (w *workload) attempt(r *rand.Rand, c *lock.Client, featured bool, work string) {
	t, began, timeout, duration := w.t, time.Now(), upTo(r, 40*time.Second)>>r.IntN(6), upTo(r, 30*time.Second)>>r.IntN(4)
	var h *lock.Hold
	var err error
	permits, once := capacity, featured && w.has("Once")
	if featured {
		permits = w.permits()
		h, err = w.acquire(within(t, timeout), c, work)
	} else {
		h, err = c.Acquire(within(t, timeout), w.lock, lock.Exclusive())
	}
	if late := time.Since(began) - timeout; late > 500*time.Millisecond {
		t.Errorf("returned %s late: %v", late, err)
	}
	if err != nil {
		_, held := errors.AsType[*lock.HeldError](err)
		if held == errors.Is(err, lock.ErrUnavailable) && !errors.Is(err, lock.ErrAlreadyDone) {
			t.Errorf("unclassified error: %v", err)
		}
		return
	}
	w.enter(h, permits, once, work)
	if featured && w.has("Reentrant") {
		if inner, err := w.acquire(h.Context(), c, work); err == nil && inner.Token() != h.Token() {
			t.Errorf("reentered token %d with %d", h.Token(), inner.Token())
		}
	}
	select {
	case <-time.After(duration):
	case <-h.Context().Done():
		advance(time.Until(h.ValidUntil())) // the slowest permitted reaction
	}
	w.mu.Lock()
	delete(w.working, h)
	w.mu.Unlock()
	if h.Complete(t.Context()) == nil && once {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.done[work] = true
		if !slices.Contains(w.server.Status(w.lock).Done, work) {
			t.Errorf("work %s is not recorded", work)
		}
	}
}

// enter checks exclusion, fencing and run-once when a holder starts working.
func (w *workload) enter(h *lock.Hold, permits int, once bool, work string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.working[h] = permits
	used := 0
	for _, n := range w.working {
		used += n
	}
	if used > capacity {
		w.t.Errorf("%d permits are in use", used)
	}
	if last := w.writer; last != nil && h.Token() <= last.Token() && h.Owner() != last.Owner() { // local turns share a hold
		w.t.Errorf("token %d follows %d", h.Token(), last.Token())
	}
	if permits == capacity {
		w.writer = h
	}
	if once && w.done[work] {
		w.t.Errorf("work %s runs again", work)
	}
}
