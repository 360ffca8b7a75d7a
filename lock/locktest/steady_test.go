package locktest_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

var steadySeeds = flag.Uint64("steady.seeds", 0, "number of steady workloads to run instead of the usual ones")

// usualSteadySeeds cover each kind of lock and of demand. Virtual time fixes neither the order of goroutines nor the
// client's jitter, so add only a seed that passes with -count 20.
var usualSteadySeeds = []uint64{0, 1, 3, 15, 18, 23}

// usualNewKeySeeds have pools with more workers than their client may have keys created.
var usualNewKeySeeds = []uint64{4, 17, 19}

const (
	// steadyPeriod is for how long a steady workload makes requests.
	steadyPeriod = 25 * time.Second
	// minSteadyTimeout is the shortest timeout that the guarantee covers.
	minSteadyTimeout = 3 * time.Second
	// maxSteadyRate is the requests per second above which a random workload gets timeForWaiters. The guarantee has a lower
	// limit, because pools with several busy clients need that time sooner.
	maxSteadyRate = 50
)

// A steady workload has no timeouts if its timeout is at least three seconds, and twice its longest wait without a timeout.
func TestSteadyWorkload_NoTimeouts(t *testing.T) {
	checkSteadyWorkloads(t, usualSteadySeeds, randomSteadyWorkload)
}

// The same holds for a per-key lock, if each request is for a new key.
func TestSteadyWorkload_NewKeys(t *testing.T) {
	checkSteadyWorkloads(t, usualNewKeySeeds, randomNewKeyWorkload)
}

// checkSteadyWorkloads runs the workload of each seed without a timeout, and then with the recommended one.
func checkSteadyWorkloads(t *testing.T, selected []uint64, workloadOf func(seed uint64) steadyWorkload) {
	if *steadySeeds > 0 {
		selected = nil
		for seed := range *steadySeeds {
			selected = append(selected, seed)
		}
	}
	for _, seed := range selected {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			w := workloadOf(seed)
			patient := w.run(t)
			wantNoErrors(t, patient.errs)
			timeout := max(2*slices.Max(patient.waits), minSteadyTimeout)
			if float64(len(patient.waits))/steadyPeriod.Seconds() > maxSteadyRate {
				timeout = max(timeout, w.timeForWaiters())
			}
			limited := w.run(t, lock.Wait(timeout))
			t.Logf("%s: served %d without a timeout, and %d with %s", w, len(patient.waits), len(limited.waits), timeout.Round(time.Millisecond))
			wantNoErrors(t, limited.errs)
		})
	}
}

// These pools have more busy clients than the random workloads, or less time to spare.
func TestSteadyWorkload_LargePools(t *testing.T) {
	for name, c := range map[string]struct {
		permits int32
		workers []int
		timeout time.Duration
	}{
		"three busy clients":       {10, []int{33, 33, 33}, 10 * time.Second},
		"one busy client":          {10, []int{50, 3, 3, 3}, 10 * time.Second},
		"a second per ten waiters": {30, []int{40, 40, 40}, 9 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := steadyWorkload{kind: steadySemaphore, permits: c.permits, writes: slowWrites, work: 600 * time.Millisecond, workers: c.workers}
			wantNoErrors(t, w.run(t, lock.Wait(c.timeout)).errs)
		})
	}
}

// steadyLock is a kind of lock.
type steadyLock string

const (
	steadyMutex     steadyLock = "mutex"
	steadySemaphore steadyLock = "semaphore"
	steadySlots     steadyLock = "slots"
	steadyReadLock  steadyLock = "read lock"
	steadyNewKeys   steadyLock = "new keys"
)

// steadyWorkload is constant demand for the lock a.
type steadyWorkload struct {
	kind    steadyLock
	permits int32 // a read lock has no limit, and uses it only to choose the interval
	writes  profile
	lag     time.Duration // of the controller, unless it is zero
	work    time.Duration // of each call, give or take a fifth
	workers []int         // of each client
	// interval is the time between requests, each of which comes from a random worker's client. If it is zero, each
	// worker makes one request after another.
	interval time.Duration
}

func (w steadyWorkload) String() string {
	return fmt.Sprintf("%s, %d permits, %s, lag %s, work %s, workers %v, interval %s", w.kind, w.permits, w.writes, w.lag, w.work, w.workers, w.interval)
}

// timeForWaiters returns a second for every ten workers that have no permit.
func (w steadyWorkload) timeForWaiters() time.Duration {
	if w.kind == steadyReadLock || w.kind == steadyNewKeys {
		return 0
	}
	waiters := -int(w.permits)
	for _, n := range w.workers {
		waiters += n
	}
	return time.Duration(waiters) * time.Second / 10
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func randomSteadyWorkload(seed uint64) steadyWorkload {
	random := rand.New(rand.NewPCG(seed, 1))
	w := steadyWorkload{
		kind:    oneOf(random, steadyMutex, steadySemaphore, steadySemaphore, steadySlots, steadyReadLock),
		permits: oneOf[int32](random, 3, 10, 30),
		writes:  oneOf(random, slowWrites, slowWrites, fastWrites),
		work:    oneOf(random, 50*time.Millisecond, 200*time.Millisecond, 600*time.Millisecond, 2*time.Second),
		workers: []int{oneOf(random, 4, 16, 50)},
	}
	if w.kind == steadyMutex {
		w.permits = 1
	}
	for range oneOf(random, 0, 1, 2, 4, 11) {
		w.workers = append(w.workers, oneOf(random, 1, 2, 4, 8))
	}
	if random.IntN(3) == 0 {
		// These bounds keep the rate below what the lock serves.
		const handover, shortestInterval = 100 * time.Millisecond, 30 * time.Millisecond
		atCapacity := max((w.work+handover)/time.Duration(w.permits), shortestInterval)
		utilization := oneOf(random, 0.5, 0.8)
		w.interval = time.Duration(float64(atCapacity) / utilization)
	}
	return w
}

// randomNewKeyWorkload returns pools of workers, such as the consumers of a queue, which lock one new key per message.
func randomNewKeyWorkload(seed uint64) steadyWorkload {
	random := rand.New(rand.NewPCG(seed, 2))
	w := steadyWorkload{
		kind:    steadyNewKeys,
		writes:  oneOf(random, slowWrites, slowWrites, fastWrites),
		lag:     oneOf(random, 0, 300*time.Millisecond, 600*time.Millisecond, 800*time.Millisecond),
		work:    oneOf(random, 50*time.Millisecond, 200*time.Millisecond, 600*time.Millisecond),
		workers: []int{oneOf(random, 6, 12, 50)},
	}
	for range oneOf(random, 0, 0, 2) {
		w.workers = append(w.workers, oneOf(random, 2, 8))
	}
	return w
}

// createLock returns the options that the lock's requests need.
func (w steadyWorkload) createLock(s *locktest.Server) (opts []lock.Option) {
	var spec v1alpha1.DistLockSpec
	switch w.kind {
	case steadyMutex:
	case steadyNewKeys:
		spec.PerKey = true
	case steadySemaphore:
		spec.Capacity = &w.permits
	case steadySlots:
		for i := range w.permits {
			spec.Slots = append(spec.Slots, fmt.Sprint("slot-", i))
		}
	case steadyReadLock:
		opts = append(opts, lock.Shared())
	}
	s.Apply("a", spec)
	return opts
}

// steadyCalls has the results of a workload's calls.
type steadyCalls struct {
	mu    sync.Mutex
	waits []time.Duration // of the calls that were served
	errs  []error
}

func (c *steadyCalls) call(ctx context.Context, client *lock.Client, name string, work time.Duration, opts []lock.Option) {
	began := time.Now()
	var waited time.Duration
	err := client.Do(ctx, name, func(context.Context, *lock.Hold) error {
		waited = time.Since(began)
		advance(work)
		return nil
	}, opts...)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.errs = append(c.errs, err)
		return
	}
	c.waits = append(c.waits, waited)
}

// run runs the workload on a new server.
func (w steadyWorkload) run(t *testing.T, opts ...lock.Option) *steadyCalls {
	calls := &steadyCalls{}
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		opts := append(w.createLock(s), opts...)
		cluster := w.writes.newSale(t, s, "mutex", len(w.workers))
		if w.lag > 0 {
			s.SetLatency(cluster.withLag(w.lag))
		}
		var workers []*lock.Client
		for i, n := range w.workers {
			workers = append(workers, slices.Repeat(cluster.holders[i].clients, n)...)
		}
		random := faults.NewRand(1, 1)
		var keys atomic.Int64
		w.demand(workers, func(client *lock.Client) {
			work := w.work*4/5 + random.Duration(w.work*2/5)
			name := "a"
			if w.kind == steadyNewKeys {
				name = lock.Key(name, fmt.Sprint(keys.Add(1)))
			}
			calls.call(t.Context(), client, name, work, opts)
		})
	})
	return calls
}

// demand makes the workload's calls, and returns when all have ended.
func (w steadyWorkload) demand(workers []*lock.Client, call func(*lock.Client)) {
	end := time.Now().Add(steadyPeriod)
	var running sync.WaitGroup
	defer running.Wait()
	if w.interval > 0 {
		random := rand.New(rand.NewPCG(1, 2))
		for time.Now().Before(end) {
			client := oneOf(random, workers...)
			running.Go(func() { call(client) })
			advance(w.interval)
		}
		return
	}
	for _, client := range workers {
		running.Go(func() {
			for time.Now().Before(end) {
				call(client)
			}
		})
	}
}
