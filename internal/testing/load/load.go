// Package load generates requests for application locks, on real or virtual time.
package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/lock"
)

// GiveUp is how a caller ends a call that takes too long.
type GiveUp int

const (
	// TimeOut passes lock.Wait.
	TimeOut GiveUp = iota
	// CancelWait sets no deadline, and cancels the call unless its callback has started.
	CancelWait
	// HangUp also cancels a running callback, which then does not count as served.
	HangUp
)

// Workload describes calls to Do. It must not be copied after its first use.
type Workload struct {
	// Clients and Agents share the calls.
	Clients []*lock.Client
	Agents  []*Agent
	// Lock is the lock to request. With NewKeys, each call requests another key of it.
	Lock    string
	NewKeys bool
	// Permits is how many callbacks may run at a time, or zero if that is not checked.
	Permits int64
	// Each callback works for MinWork, plus a random time below ExtraWork.
	MinWork, ExtraWork time.Duration
	// Each call gives up after Timeout, in the way that GiveUp selects.
	Timeout time.Duration
	GiveUp  GiveUp
	// Options apply to the calls of Clients, and to HoldDuring's holders.
	Options []lock.Option
	// LongLease is the lease of HoldDuring's holders, or zero for that of the lock.
	LongLease time.Duration
	// WarmUp precedes the measured Period.
	WarmUp, Period time.Duration

	keys, working atomic.Int64
}

// Result is what happened during the measured period.
type Result struct {
	// PerSecond is the rate at which callbacks started.
	PerSecond float64
	// Sections is the number of callbacks that started, also before and after the measured period.
	Sections int
	// Requested is the number of calls that began, and Waits has the waiting time of those that were served.
	Requested int
	Waits     []time.Duration
	// Lost is the number of holds that ended while their callback was running, also during the warm-up.
	Lost int
	// Err is the first overlap, or the first error that contention does not explain.
	Err error
}

// ServedPercent returns the share of the calls that were served.
func (r Result) ServedPercent() float64 { return 100 * float64(len(r.Waits)) / float64(r.Requested) }

// MedianWait returns the median of Waits, or zero.
func (r Result) MedianWait() time.Duration {
	if len(r.Waits) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(r.Waits))[len(r.Waits)/2]
}

// run is one measurement.
type run struct {
	*Workload
	from, until time.Time // the measured period
	random      *faults.Rand
	callers     []caller
	calls       sync.WaitGroup

	mu     sync.Mutex
	result Result
}

func (w *Workload) newRun() *run {
	from := time.Now().Add(w.WarmUp)
	r := &run{Workload: w, from: from, until: from.Add(w.Period), random: faults.NewRand(1, 1)}
	for _, c := range w.Clients {
		r.callers = append(r.callers, w.callerOf(c))
	}
	for _, a := range w.Agents {
		r.callers = append(r.callers, a.do)
	}
	return r
}

// caller runs work under a lock, and returns the errors of lock.Client.Do. A timeout of zero means none.
type caller func(ctx context.Context, name string, timeout time.Duration, work func(context.Context) error) error

func (w *Workload) callerOf(c *lock.Client) caller {
	return func(ctx context.Context, name string, timeout time.Duration, work func(context.Context) error) error {
		opts := slices.Clone(w.Options)
		if timeout > 0 {
			opts = append(opts, lock.Wait(timeout))
		}
		return c.Do(ctx, name, func(ctx context.Context, _ *lock.Hold) error { return work(ctx) }, opts...)
	}
}

// Arrive makes calls at random times, whatever becomes of the earlier ones. It returns when all have ended.
func (w *Workload) Arrive(ctx context.Context, perSecond float64) Result {
	r := w.newRun()
	arrivals := rand.New(rand.NewPCG(1, 2))
	for at := time.Now(); at.Before(r.until) && faults.Pause(ctx, time.Until(at)); {
		do := r.callers[arrivals.IntN(len(r.callers))]
		r.calls.Go(func() { r.call(ctx, do) })
		at = at.Add(time.Duration(arrivals.ExpFloat64() / perSecond * float64(time.Second)))
	}
	r.calls.Wait()
	return r.result
}

// Loop has each caller make one call after another. It returns when all have ended.
func (w *Workload) Loop(ctx context.Context, callers int) Result {
	r := w.newRun()
	for i := range callers {
		r.calls.Go(func() {
			for ctx.Err() == nil && time.Now().Before(r.until) {
				r.call(ctx, r.callers[i%len(r.callers)])
			}
		})
	}
	r.calls.Wait()
	return r.result
}

func (r *run) call(ctx context.Context, do caller) {
	name := r.Lock
	if r.NewKeys {
		name = lock.Key(name, strconv.FormatInt(r.keys.Add(1), 10))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout, keepRunning := r.Timeout, func() bool { return true }
	if r.GiveUp != TimeOut {
		timeout = 0
		keepRunning = time.AfterFunc(r.Timeout, cancel).Stop
	}
	defer keepRunning()
	requested := time.Now()
	var started time.Time
	err := do(ctx, name, timeout, func(ctx context.Context) error {
		if r.GiveUp == CancelWait && !keepRunning() {
			return context.Canceled
		}
		started = time.Now()
		err := r.work(ctx, r.MinWork+r.random.Duration(r.ExtraWork+1))
		if r.GiveUp == HangUp && !keepRunning() {
			started = time.Time{}
		}
		return err
	})
	r.record(requested, started, err)
}

func (w *Workload) work(ctx context.Context, d time.Duration) error {
	working := w.working.Add(1)
	defer w.working.Add(-1)
	if w.Permits > 0 && working > w.Permits {
		return fmt.Errorf("%d callbacks are running, but the lock has %d permits", working, w.Permits)
	}
	faults.Pause(ctx, d)
	return nil
}

func (r *run) record(requested, started time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !started.IsZero() {
		r.result.Sections++
	}
	if r.isMeasured(started) {
		r.result.PerSecond += 1 / r.Period.Seconds()
	}
	if r.isMeasured(requested) {
		r.result.Requested++
		if !started.IsZero() {
			r.result.Waits = append(r.result.Waits, started.Sub(requested))
		}
	}
	switch {
	case errors.Is(err, lock.ErrLost):
		r.result.Lost++
	case r.GiveUp != TimeOut && errors.Is(err, context.Canceled):
	case !errors.Is(err, lock.ErrHeld) && !errors.Is(err, lock.ErrBusy):
		r.result.Err = cmp.Or(r.result.Err, err)
	}
}

func (r *run) isMeasured(t time.Time) bool { return !t.Before(r.from) && t.Before(r.until) }

// HoldDuring has each holder keep one permit while measure runs, and adds the holds that were lost to its result.
func (w *Workload) HoldDuring(ctx context.Context, holders []*lock.Client, measure func() Result) Result {
	opts := slices.Clone(w.Options)
	if w.LongLease > 0 {
		opts = append(opts, lock.Lease(w.LongLease))
	}
	var holds []*lock.Hold
	for _, client := range holders {
		h, err := client.Acquire(ctx, w.Lock, opts...)
		if err != nil {
			return Result{Err: err}
		}
		holds = append(holds, h)
		w.working.Add(1)
		context.AfterFunc(h.Context(), func() { w.working.Add(-1) }) //nolint:contextcheck // it follows the hold
	}
	result := measure()
	for _, h := range holds {
		if h.Context().Err() != nil {
			result.Lost++
		}
		_ = h.Release(ctx) // it fails for a lost hold
	}
	return result
}
