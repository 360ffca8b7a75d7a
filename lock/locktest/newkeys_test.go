package locktest_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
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
