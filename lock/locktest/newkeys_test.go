package locktest_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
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

const (
	floodTimeout = 3 * time.Second
	floodWork    = 200 * time.Millisecond
)

// floodCluster has slow writes, and a controller whose lag makes the creation of keys the bottleneck.
type floodCluster struct {
	clients int
	lag     time.Duration
	// period is long enough for hundreds of calls.
	period time.Duration
}

// floodCaller is how a caller limits its call.
type floodCaller string

const (
	// waitingCaller passes lock.Wait.
	waitingCaller floodCaller = "timeout"
	// deadlineCaller has a context deadline, which also ends its work.
	deadlineCaller floodCaller = "context deadline"
	// hastyCaller passes lock.Wait, but hangs up after a third of that time.
	hastyCaller floodCaller = "hangs up early"
)

// keyFlood requests a new key of the lock a in each call.
type keyFlood struct {
	*sale
	keys, finished atomic.Int64
}

func (c floodCluster) newKeyFlood(t *testing.T, s *locktest.Server) *keyFlood {
	f := &keyFlood{sale: newSale(t, s, "mutex", c.clients)}
	s.SetLatency(f.withLag(c.lag))
	return f
}

// do makes one call, and counts it if its work has finished.
func (f *keyFlood) do(ctx context.Context, opts ...lock.Option) {
	key := f.keys.Add(1)
	client := f.holders[int(key)%len(f.holders)].clients[0]
	_ = client.Do(ctx, lock.Key("a", fmt.Sprint(key)), func(ctx context.Context, _ *lock.Hold) error {
		if faults.Pause(ctx, floodWork) {
			f.finished.Add(1)
		}
		return nil
	}, opts...)
}

func (f *keyFlood) doAs(caller floodCaller) {
	switch caller {
	case waitingCaller:
		f.do(f.t.Context(), lock.Wait(floodTimeout))
	case deadlineCaller:
		f.do(within(f.t, floodTimeout))
	case hastyCaller:
		f.do(canceledAfter(f.t, floodTimeout/3), lock.Wait(floodTimeout))
	}
}

// capacity returns the calls per second that finish if callers always wait, and never give up.
func (c floodCluster) capacity(t *testing.T) (perSecond float64) {
	warmUp, period := c.period/4, c.period/4
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		f := c.newKeyFlood(t, s)
		end := time.Now().Add(warmUp + period)
		var callers sync.WaitGroup
		defer callers.Wait()
		for range 60 * c.clients {
			callers.Go(func() {
				for time.Now().Before(end) {
					f.do(t.Context())
				}
			})
		}
		advance(warmUp)
		f.finished.Store(0)
		advance(period)
		perSecond = float64(f.finished.Load()) / period.Seconds()
	})
	return perSecond
}

// flood makes calls at random intervals, and returns how many per second have finished meanwhile.
func (c floodCluster) flood(t *testing.T, caller floodCaller, perSecond float64) (finished float64) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		f := c.newKeyFlood(t, s)
		var callers sync.WaitGroup
		defer callers.Wait()
		for began := time.Now(); time.Since(began) < c.period; {
			callers.Go(func() { f.doAs(caller) })
			advance(f.upTo(time.Duration(2 * float64(time.Second) / perSecond)))
		}
		finished = float64(f.finished.Load()) / c.period.Seconds()
	})
	return finished
}

// During a lasting overload, the requests for new keys keep finishing their work, however their callers limit them.
func TestNewKeys_LastingOverload_Weekly(t *testing.T) {
	for name, c := range map[string]floodCluster{
		"quick controller": {clients: 1, lag: 300 * time.Millisecond, period: 15 * time.Second},
		"slow controller":  {clients: 3, lag: 600 * time.Millisecond, period: 2 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			capacity := c.capacity(t)
			for _, factor := range []float64{2, 4} {
				for _, caller := range []floodCaller{waitingCaller, deadlineCaller, hastyCaller} {
					finished := c.flood(t, caller, factor*capacity)
					t.Logf("%v times %.1f calls per second, %s: %.2f finish", factor, capacity, caller, finished)
					if finished < capacity/2 {
						t.Errorf("%s: less than half of the capacity", caller)
					}
				}
			}
		})
	}
}

// Excess requests for new keys wait in the client, and fail with ErrBusy. A stopped controller is still blamed.
func TestNewKeys_Excess(t *testing.T) {
	const requests = 200
	request := func(t *testing.T, c *lock.Client) []error {
		keys := make([]string, requests)
		for i := range keys {
			keys[i] = lock.Key("a", strings.Repeat("k", i+1))
		}
		return concurrently(keys, func(key string) error {
			advance(time.Duration(slices.Index(keys, key)) * time.Microsecond) // only on virtual time can all deadlines be equal
			return c.Do(t.Context(), key, nothing, lock.Wait(time.Second))
		})
	}
	simulate(t, "slow controller", func(t *testing.T, s *locktest.Server) {
		l := newSale(t, s, "mutex", 1)
		s.SetLatency(locktest.Latency{Lag: 200 * time.Millisecond})
		errs := request(t, l.clients()[0])
		wantBusy(t, errs)
		if served, claims := requests-len(errs), int(l.claims.Load()); served == 0 || claims > served+20 {
			t.Errorf("%d claims for %d served requests", claims, served)
		}
	})
	simulate(t, "stopped controller", func(t *testing.T, s *locktest.Server) {
		s.StopController()
		for _, err := range request(t, s.Client()) {
			wantIs(t, err, lock.ErrNotMade)
		}
	})
}

// A client's requests for one new key keep their order while they wait behind other keys.
func TestNewKeys_OrderOfOneKey(t *testing.T) {
	simulate(t, "behind other keys", func(t *testing.T, s *locktest.Server) {
		c := newSale(t, s, "mutex", 1).clients()[0]
		restart := s.StopController()
		var calls sync.WaitGroup
		for i := range 20 {
			calls.Go(func() {
				_ = c.Do(t.Context(), lock.Key("a", strings.Repeat("k", i+1)), nothing, lock.Wait(time.Minute))
			})
		}
		var order []int
		for i := range 5 {
			advance(100 * time.Millisecond)
			calls.Go(func() {
				fixture.Must(t, c.Do(t.Context(), "a.ordered", func(context.Context, *lock.Hold) error {
					order = append(order, i)
					return nil
				}, lock.Wait(time.Minute)))
			})
		}
		advance(100 * time.Millisecond)
		restart()
		calls.Wait()
		if len(order) != 5 || !slices.IsSorted(order) {
			t.Errorf("served in the order %v", order)
		}
	})
}

// Once a key exists, its requests no longer take turns to create claims, however quickly they arrive.
func TestNewKeys_HotKeyLeavesTheLimit(t *testing.T) {
	const interval, requests = 20 * time.Millisecond, 400
	slowWrites := locktest.Latency{Lag: time.Millisecond, Write: func() time.Duration { return 30 * time.Millisecond }}
	simulate(t, "try-locks of a held mutex", func(t *testing.T, s *locktest.Server) {
		s.SetLatency(slowWrites)
		c := s.Client()
		results := every(interval, requests, func() error {
			return c.TryDo(t.Context(), "a.hot", workFor(20*time.Second), lock.Wait(2*time.Second))
		})
		wantNoErrors(t, results.errorsExcept(lock.ErrHeld))
		if median := results.percentile(50); median > 100*time.Millisecond {
			t.Errorf("the median try-lock of a held lock took %s", median)
		}
	})
	for name, key := range map[string]string{"existing semaphore": "a.old", "new semaphore": "a.hot"} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			s.Apply("a", v1alpha1.DistLockSpec{PerKey: true, Capacity: new(int32(50))})
			s.SetLatency(slowWrites)
			c := s.Client()
			fixture.Must(t, c.Do(t.Context(), "a.old", nothing))
			results := every(interval, requests, func() error { return c.Do(t.Context(), key, nothing, lock.Wait(time.Minute)) })
			wantNoErrors(t, results.errorsExcept(nil))
			if median := results.percentile(50); median > 500*time.Millisecond {
				t.Errorf("the median call took %s, and the longest %s", median, results.percentile(100))
			}
		})
	}
}

// At the key limit or a quota, each request learns that, and does not blame the controller after its whole timeout.
func TestNewKeys_RejectionReachesAllRequests(t *testing.T) {
	simulate(t, "five per second", func(t *testing.T, s *locktest.Server) {
		s.StopController()
		c := faultyClient(t, s, rejectKeys)
		var orders atomic.Int64
		results := every(200*time.Millisecond, 100, func() error {
			return c.Do(t.Context(), lock.Key("a", strconv.FormatInt(orders.Add(1), 10)), nothing, lock.Wait(10*time.Second))
		})
		t.Logf("the median call took %s", results.percentile(50))
		wantNoErrors(t, results.errorsExcept(lock.ErrTooManyKeys))
	})
}

// Requests for new keys that another client was granted do not hold up the requests for further keys.
func TestNewKeys_GrantedToAnotherClient(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		restart := s.StopController()
		other, c := s.Client(), s.Client()
		for _, client := range []*lock.Client{other, c} {
			for i := range 4 { // a client's initial limit
				go func() { _, _ = client.Acquire(t.Context(), fmt.Sprint("b.", i)) }()
			}
			advance(10 * time.Millisecond)
		}
		restart()
		fixture.Must(t, c.Do(t.Context(), "b.further", nothing, lock.Wait(3*time.Second)))
	})
}

// A client's second request for a new key goes before a later one of another client.
func TestNewKeys_SecondRequestKeepsPosition(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		restart := s.StopController()
		c := s.Client()
		first := background(func() error { return c.Do(t.Context(), "b.1", nothing) })
		advance(time.Second)
		second := startWaiter(t.Context(), c, "b.1")
		startWaiter(t.Context(), s.Client(), "b.1")
		restart()
		fixture.Must(t, <-first)
		second.granted(t)
	})
}

// A request does not pass an earlier one for a new key, even if the client has seen the key appear.
func TestNewKeys_KeyObservedMeanwhile(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		restart := s.StopController()
		c := s.Client()
		for i := range 4 { // the client's initial limit
			startWaiter(t.Context(), c, fmt.Sprint("b.", i))
		}
		first := startWaiter(t.Context(), c, "b.late")
		s.Apply("b.late", v1alpha1.DistLockSpec{})
		_, err := c.Holders(t.Context(), "b.late")
		fixture.Must(t, err)
		startWaiter(t.Context(), c, "b.late")
		restart()
		first.granted(t)
	})
}

// The long queue of a deleted key does not keep a later request from having the key created again.
func TestNewKeys_DeletedKeyHadLongQueue(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h, other, c := s.Hold("b.1"), s.Client(), s.Client()
		for range 20 {
			background(func() error { return other.Do(t.Context(), "b.1", nothing) })
		}
		advance(time.Second)
		_, err := c.Holders(t.Context(), "b.1")
		fixture.Must(t, err)
		fixture.Must(t, h.Release(t.Context()))
		advance(30 * time.Second)
		s.Delete("b.1")
		fixture.Must(t, c.Do(t.Context(), "b.1", nothing, lock.Wait(2*time.Second)))
	})
}

// Requests for a new key are served in order, even if the key appears while the first may not create its claim yet.
func TestNewKeys_KeyAppearsMeanwhile(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		restart := s.StopController()
		c := s.Client()
		for i := range 4 { // the client's initial limit
			startWaiter(t.Context(), c, fmt.Sprint("b.", i))
		}
		first := startWaiter(t.Context(), c, "b.late")
		s.Apply("b.late", v1alpha1.DistLockSpec{})
		startWaiter(t.Context(), c, "b.late")
		restart()
		first.granted(t)
	})
}

// While a key does not exist, the requests that wait for it in the client time out like those with a claim.
func TestNewKeys_BurstWithoutController(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.StopController()
		c := s.Client()
		wantNoErrors(t, concurrently(make([]int, 30), func(int) error {
			wantIs(t, c.Do(t.Context(), "a.1", nothing, lock.Wait(5*time.Second)), context.DeadlineExceeded)
			return nil
		}))
	})
}
