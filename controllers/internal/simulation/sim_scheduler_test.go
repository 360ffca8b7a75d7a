package simulation

import (
	"cmp"
	"container/heap"
	"fmt"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"time"
)

// scheduler runs callbacks and coroutines one at a time, in virtual time. It must run in a
// synctest bubble, whose clock it advances.
type scheduler struct {
	rand    *rand.Rand
	now     time.Duration
	steps   stepHeap
	count   int
	tasks   []*task
	current *task
	trace   []string
	failure string
}

// process is the unit that pauses or crashes. A nil process does neither.
type process struct {
	name        string
	crashed     bool
	pausedUntil time.Duration
}

type step struct {
	at      time.Duration
	order   int
	process *process
	run     func()
}

type stepHeap []*step

func (h stepHeap) Len() int      { return len(h) }
func (h stepHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h stepHeap) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].at, h[j].at), h[i].order-h[j].order) < 0
}
func (h *stepHeap) Push(s any) { *h = append(*h, s.(*step)) }
func (h *stepHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// task is a coroutine of a process.
type task struct {
	process *process
	resume  func()
	yield   func(struct{}) bool
	stop    func()
}

// shutdown is the panic that unwinds a suspended task when the simulation ends.
type shutdown struct{}

func (s *scheduler) after(d time.Duration, p *process, run func()) {
	s.count++
	heap.Push(&s.steps, &step{s.now + max(d, 0), s.count, p, run})
}

func (s *scheduler) spawn(p *process, run func()) {
	t := &task{process: p}
	next, stop := iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if r := recover(); r != nil && r != (shutdown{}) {
				s.failf("panic: %v\n%s", r, debug.Stack())
			}
		}()
		t.yield = yield
		run()
	})
	t.stop = stop
	t.resume = func() {
		s.current = t
		next()
		s.current = nil
	}
	s.tasks = append(s.tasks, t)
	s.after(0, p, t.resume)
}

func (t *task) suspend() {
	if !t.yield(struct{}{}) {
		panic(shutdown{})
	}
}

// sleep suspends the current task.
func (s *scheduler) sleep(d time.Duration) {
	s.after(d, s.current.process, s.current.resume)
	s.current.suspend()
}

// signal is a condition variable for tasks.
type signal []*task

func (s *scheduler) await(on *signal, condition func() bool) {
	for !condition() {
		*on = append(*on, s.current)
		s.current.suspend()
	}
}

func (s *scheduler) broadcast(on *signal) {
	for _, t := range *on {
		s.after(0, t.process, t.resume)
	}
	*on = nil
}

// runUntil runs for at most limit, and reports whether the condition became true.
func (s *scheduler) runUntil(limit time.Duration, condition func() bool) bool {
	expired := false
	s.after(limit, nil, func() { expired = true })
	for !expired && s.failure == "" {
		if condition() {
			return true
		}
		next := heap.Pop(&s.steps).(*step)
		time.Sleep(next.at - s.now) //nolint:forbidigo // advances the virtual clock without blocking
		s.now = next.at
		switch p := next.process; {
		case p != nil && p.crashed:
		case p != nil && p.pausedUntil > s.now:
			s.after(p.pausedUntil-s.now+s.randomDuration(time.Millisecond), p, next.run)
		default:
			next.run()
		}
	}
	return false
}

func (s *scheduler) runFor(d time.Duration) { s.runUntil(d, func() bool { return false }) }

func (s *scheduler) randomDuration(d time.Duration) time.Duration {
	return time.Duration(s.rand.Int64N(int64(d))) + 1
}

func (s *scheduler) chance(p float64) bool { return s.rand.Float64() < p }

func (s *scheduler) logf(format string, args ...any) {
	s.trace = append(s.trace, fmt.Sprintf("%9.3fs ", s.now.Seconds())+fmt.Sprintf(format, args...))
}

// failf records the first violation, which ends the simulation.
func (s *scheduler) failf(format string, args ...any) {
	if s.failure == "" {
		s.failure = fmt.Sprintf(format, args...)
	}
}
