package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
)

const (
	// hotProcesses processes have hotGoroutines each that want the same lock all the time.
	hotProcesses, hotGoroutines = 10, 50
	// localTurns is how long a process passes its hold on.
	localTurns = 100 * time.Millisecond
	// hotPerSample is for how long this is measured for each sample that is wanted.
	hotPerSample = 50 * time.Millisecond
)

// hotSections is how long they keep the lock each time.
var hotSections = []time.Duration{0, time.Millisecond}

// sociable is a turn that can have others beside it in its process, which share its connection,
// and end with it.
type sociable interface {
	turn
	beside() turn
}

// hot is what many goroutines in several processes got of one lock, in one way.
type hot struct {
	Name    string  `json:"figure"`
	Label   string  `json:"-"`
	Section float64 `json:"sectionMs"`
	Rate    float64 `json:"sectionsPerSecond"`
	Worked  float64 `json:"workedPercent"` // of the time, somebody was in a section
	Longest float64 `json:"longestWaitMs"`
}

// measureHot returns how many sections in a second many goroutines get done, and the longest
// wait, in all ways in which the goroutines of a process can share a connection.
func measureHot(ctx context.Context, s *stage, n int) ([]hot, error) {
	ways, err := s.ways(ctx)
	if err != nil {
		return nil, err
	}
	withTurns := way{name: "lock-turns", label: fmt.Sprintf("package lock, LocalTurns(%s)", localTurns), join: func(_ context.Context, namespace, _ string) (turn, error) {
		return newLockTurn(s.Config(), namespace, lock.LocalTurns(localTurns))
	}}
	var all []hot
	for _, w := range append([]way{withTurns}, ways...) {
		for _, section := range hotSections {
			h, err := s.heat(ctx, w, section, time.Duration(n)*hotPerSample)
			if errors.Is(err, errors.ErrUnsupported) {
				break
			}
			if err != nil {
				return all, fmt.Errorf("%s: %w", w.label, err)
			}
			_, _ = fmt.Fprintf(os.Stderr, "bench: %+v\n", h)
			all = append(all, h)
		}
	}
	return all, nil
}

// heat has all goroutines take the lock again and again, for so long. It fails with
// errors.ErrUnsupported if they can't share a connection.
func (s *stage) heat(ctx context.Context, w way, section, during time.Duration) (h hot, err error) {
	namespace, err := s.newNamespace(ctx, "hot")
	if err != nil {
		return h, err
	}
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: lockName}}
	if err := s.Client().Create(ctx, l); err != nil {
		return h, err
	}
	var first, all []turn
	defer func() {
		for _, t := range first {
			err = errors.Join(err, t.stop(context.WithoutCancel(ctx)))
		}
	}()
	for i := range hotProcesses {
		t, err := w.join(ctx, namespace, strconv.Itoa(i))
		if err != nil {
			return h, err
		}
		first = append(first, t)
		p, ok := t.(sociable)
		if !ok {
			return h, errors.ErrUnsupported
		}
		for range hotGoroutines {
			all = append(all, p.beside())
		}
	}
	c := contest{section: section, from: time.Now().Add(during / 5)} // at first connections are made
	if err := c.run(ctx, all, during+during/5); err != nil {
		return h, err
	}
	return hot{"hot-" + w.name, w.label, ms(section), float64(c.sections) / during.Seconds(), 100 * c.worked.Seconds() / during.Seconds(), ms(c.longest)}, nil
}

// contest counts what goroutines get that want the same lock.
type contest struct {
	section time.Duration
	from    time.Time // nothing is counted before
	inside  atomic.Int32

	mu       sync.Mutex
	sections int
	worked   time.Duration // in sections
	longest  time.Duration // wait
}

var (
	errTimeIsUp = errors.New("the time is up")
	errNotAlone = errors.New("two had the lock at the same time")
)

func (c *contest) run(ctx context.Context, all []turn, during time.Duration) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer time.AfterFunc(during, func() { cancel(errTimeIsUp) }).Stop()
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
	if why := context.Cause(ctx); !errors.Is(why, errTimeIsUp) {
		return why
	}
	return nil
}

// take has one goroutine take the lock once. A wait that the end of the time cuts off counts, too.
func (c *contest) take(ctx context.Context, t turn) error {
	began := time.Now()
	err := t.acquire(ctx)
	c.count(began, err == nil && ctx.Err() == nil)
	if err != nil {
		return fmt.Errorf("acquiring: %w", err)
	}
	if c.inside.Add(1) > 1 {
		return errNotAlone
	}
	if c.section > 0 {
		c.work(ctx)
	}
	c.inside.Add(-1)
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

// count notes a wait that has ended, and the section that follows it.
func (c *contest) count(began time.Time, section bool) {
	now := time.Now()
	if now.Before(c.from) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.longest = max(c.longest, min(now.Sub(began), now.Sub(c.from)))
	if section {
		c.sections++
	}
}

// hotTable returns a table with a row for each way.
func hotTable(all []hot) table {
	t := table{name: "hot", head: []string{""}}
	for _, section := range hotSections {
		t.head = append(t.head, fmt.Sprintf("sections of %s in a second", section))
		if section > 0 {
			t.head = append(t.head, "working, % of the time")
		}
		t.head = append(t.head, "longest wait, ms")
	}
	for i, h := range all {
		if i == 0 || all[i-1].Name != h.Name {
			t.rows = append(t.rows, []string{h.Label})
		}
		last := len(t.rows) - 1
		t.rows[last] = append(t.rows[last], number(h.Rate))
		if h.Section > 0 {
			t.rows[last] = append(t.rows[last], number(h.Worked))
		}
		t.rows[last] = append(t.rows[last], number(h.Longest))
	}
	return t
}
