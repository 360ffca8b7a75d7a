package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distlock-dev/distlock/lock"
)

const (
	// One lock is contended by hotProcesses processes, with hotGoroutines goroutines each.
	hotProcesses, hotGoroutines = 10, 50
	// localTurns is the time slice of lock.LocalTurns.
	localTurns = 100 * time.Millisecond
	// hotPerSample is the measuring time per requested sample.
	hotPerSample = 50 * time.Millisecond
	// hotWarmUp is the time for all goroutines to connect and join the queue.
	hotWarmUp = 3 * time.Second
	// hotRepeats is the number of runs per version with empty critical sections. The median run is reported.
	hotRepeats = 3
)

// connectionSharer is a client that can create siblings, which share its connection and lifetime.
type connectionSharer interface {
	contender
	newSibling() contender
}

// hot is the result for one lock implementation under contention.
type hot struct {
	Name      string
	Label     string
	Section   float64
	Rate      float64
	LeaseRate float64 // sequential, just before
	Worked    float64 // the fraction of time spent in a critical section
	Longest   float64
}

// measureHot measures the throughput and the longest wait of each implementation whose goroutines can share a
// connection.
func measureHot(ctx context.Context, s *testbed, n int) ([]hot, error) {
	versions, peers, err := s.implementations(ctx)
	if err != nil {
		return nil, err
	}
	if s.peers {
		peers = append(peers, implementation{"lock-turns", fmt.Sprintf("DistLock, batched by LocalTurns(%s)", localTurns), s, 1, func(_ context.Context, namespace, _ string) (contender, error) {
			return newLockContender(s.Config(), namespace, lock.LocalTurns(localTurns))
		}})
	}
	during := time.Duration(n) * hotPerSample
	empty, err := measureAllContention(ctx, slices.Concat(slices.Repeat(versions, hotRepeats), peers), 0, during)
	if err != nil {
		return nil, err
	}
	working, err := measureAllContention(ctx, slices.Concat(versions, peers), time.Millisecond, during)
	return append(empty, working...), err
}

// measureAllContention returns the median run of each implementation.
func measureAllContention(ctx context.Context, implementations []implementation, section, during time.Duration) (medians []hot, _ error) {
	runs := map[string][]hot{}
	for _, w := range implementations {
		h, err := w.measureContention(ctx, section, during)
		if errors.Is(err, errors.ErrUnsupported) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", w.label, err)
		}
		_, _ = fmt.Fprintf(os.Stderr, "bench: %s: %.0f sections of %s per second\n", h.Label, h.Rate, section)
		runs[w.name] = append(runs[w.name], h)
	}
	for _, w := range implementations {
		if all := runs[w.name]; len(all) > 0 {
			slices.SortFunc(all, func(a, b hot) int { return cmp.Compare(a.Rate, b.Rate) })
			medians = append(medians, all[len(all)/2])
			delete(runs, w.name)
		}
	}
	return medians, nil
}

// measureContention has all goroutines acquire the lock in a loop. It fails with errors.ErrUnsupported if they
// cannot share a connection.
func (w implementation) measureContention(ctx context.Context, section, during time.Duration) (h hot, err error) {
	all, err := w.contend(ctx, hotProcesses, hotGoroutines)
	defer func() { err = errors.Join(err, all.stop(ctx)) }()
	if err != nil {
		return h, err
	}
	leaseUpdate, err := all.leaseUpdate.rate(ctx, referenceSamplesPerDrain)
	if err != nil {
		return h, err
	}
	from := time.Now().Add(hotWarmUp)
	c := contest{section: section, from: from, until: from.Add(during)}
	if err := c.run(ctx, all.goroutines); err != nil {
		return h, err
	}
	return hot{"hot-" + w.name, w.label, ms(section), float64(c.sections) / during.Seconds(), leaseUpdate, 100 * c.worked.Seconds() / during.Seconds(), ms(c.longest)}, nil
}

// contest counts the grants and waits of contending goroutines.
type contest struct {
	section       time.Duration
	from          time.Time // the start of the measurement
	until         time.Time // or after
	activeHolders atomic.Int32

	mu       sync.Mutex
	sections int
	worked   time.Duration // in sections
	longest  time.Duration // wait
}

var (
	errMeasurementOver = errors.New("the time is up")
	errBlocked         = errors.New("the lock was never acquired, so there is no rate to report")
	errOverlap         = errors.New("two had the lock at the same time")
)

func (c *contest) run(ctx context.Context, all []contender) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer time.AfterFunc(time.Until(c.until), func() { cancel(errMeasurementOver) }).Stop()
	var group sync.WaitGroup
	for _, t := range all {
		group.Go(func() {
			for ctx.Err() == nil {
				if err := c.take(ctx, t); err != nil {
					cancel(err)
				}
			}
		})
	}
	group.Wait()
	if why := context.Cause(ctx); !errors.Is(why, errMeasurementOver) {
		return why
	}
	if c.sections == 0 {
		return errBlocked
	}
	return nil
}

// take acquires the lock once. A wait that is cut short by the end of the measurement also counts.
func (c *contest) take(ctx context.Context, t contender) error {
	began := time.Now()
	err := t.acquire(ctx)
	c.count(began, err == nil && ctx.Err() == nil)
	if err != nil {
		return fmt.Errorf("acquiring: %w", err)
	}
	if c.activeHolders.Add(1) > 1 {
		return errOverlap
	}
	if c.section > 0 {
		c.work(ctx)
	}
	c.activeHolders.Add(-1)
	if err := t.release(context.WithoutCancel(ctx)); err != nil {
		return fmt.Errorf("releasing: %w", err)
	}
	return nil
}

func (c *contest) work(ctx context.Context) {
	began := time.Now()
	pause(ctx, c.section)
	if began.After(c.from) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.worked += time.Since(began)
	}
}

// count records a wait and the critical section after it.
func (c *contest) count(began time.Time, section bool) {
	now := time.Now()
	if now.After(c.until) { // canceling a request is not part of its wait
		now = c.until
	}
	if now.Before(c.from) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.longest = max(c.longest, now.Sub(began))
	if section {
		c.sections++
	}
}
