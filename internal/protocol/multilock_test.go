package protocol_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"pgregory.net/rapid"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// multiLockWorld has several locks, and programs that request one or more. Two controllers write for them one lock at a time,
// interleaved with other writes.
type multiLockWorld struct {
	locks            []*server
	version          int64
	names            int
	work             map[string][]int // the running requests, and their locks
	waiting          []*group
	unobservedStarts []*group // they work, but the other controller has not seen that yet
}

// group is a multi-lock request, which may already hold some of its locks.
type group struct {
	owner string
	locks []int
	plans [2][]protocol.State // what each controller has still to write; nil: it has to decide again

	mayCollect bool // it keeps what it has; only one group does
}

// A collecting request queues for one lock after another.
func TestMultiLock_CollectsInOrder(t *testing.T) {
	held := func(by string, minutes int, queue ...string) protocol.State {
		since := metav1.NewMicroTime(noon.Add(-time.Duration(minutes) * time.Minute))
		s := protocol.State{Status: v1alpha1.DistLockStatus{Holders: []v1alpha1.Hold{{Owner: by, AcquireTime: since}}}}
		for _, owner := range queue {
			s.Status.Queue = append(s.Status.Queue, v1alpha1.Waiter{Owner: owner})
		}
		return s
	}
	full := held("a", 9)
	full.Spec = semaphore(1)
	for name, c := range map[string]struct {
		locks     []protocol.State
		withdrawn int64
		want      int
	}{
		"the lock held longest":                {[]protocol.State{held("a", 1), held("b", 9), held("c", 5)}, 0, 1},
		"the first, after giving up a hold":    {[]protocol.State{{}, held("a", 1), held("b", 9)}, 7, 1},
		"a semaphore last":                     {[]protocol.State{full, held("b", 1)}, 0, 1},
		"not a lock that it holds":             {[]protocol.State{held("me", 9), held("b", 1)}, 0, 1},
		"not a free lock":                      {[]protocol.State{{}, held("b", 1)}, 0, 1},
		"none, if all that it lacks are free":  {[]protocol.State{held("me", 9), {}}, 0, -1},
		"the one whose queue it has joined":    {[]protocol.State{held("a", 9), held("b", 1, "x", "me")}, 0, 1},
		"none, if there are none to queue for": {nil, 0, -1},
	} {
		t.Run(name, func(t *testing.T) {
			request := func(v1alpha1.DistLockSpec) protocol.Request {
				return protocol.Request{Waiter: exclusive("me"), RevokedToken: c.withdrawn}
			}
			if got := (protocol.MultiLockFacts{Locks: c.locks, Request: request}).NextToCollect(); got != c.want {
				t.Errorf("queues for lock %d, want %d", got, c.want)
			}
		})
	}
}

// A multi-lock holder has all of its locks while it is working.
func TestMultiLock_HoldsAllWhileWorking(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &multiLockWorld{version: 10, work: map[string][]int{}}
		for range 3 {
			w.version++
			w.locks = append(w.locks, newServer(w.version, v1alpha1.DistLockSpec{}))
		}
		t.Repeat(map[string]func(*rapid.T){
			"arrive": func(t *rapid.T) {
				w.names++
				wanted := rapid.SampledFrom([][]int{{0, 1}, {1, 2}, {0, 2}, {0, 1, 2}}).Draw(t, "locks")
				w.waiting = append(w.waiting, &group{owner: fmt.Sprint("group", w.names), locks: wanted})
			},
			"collect":  w.collect,
			"step":     w.step,
			"step too": w.step,
			"a single lock": func(t *rapid.T) {
				w.names++
				i := rapid.IntRange(0, 2).Draw(t, "lock")
				owner := fmt.Sprint("one", w.names)
				if next, err := w.locks[i].read().Acquire(exclusive(owner), noon); err == nil && w.write(t, i, next) {
					w.work[owner] = []int{i}
				}
			},
			"end": func(t *rapid.T) {
				for owner, locks := range w.work {
					for _, i := range locks {
						s := w.locks[i].read()
						h, _ := s.Hold(owner)
						next, err := s.Release(owner, h.FencingToken, 0, noon)
						if err != nil || !w.write(t, i, next) {
							t.Fatalf("%s works without lock %d: %v", owner, i, err)
						}
					}
					delete(w.work, owner)
					w.unobservedStarts = slices.DeleteFunc(w.unobservedStarts, func(g *group) bool { return g.owner == owner })
					return
				}
			},
			"": w.check,
		})
	})
}

// write stores a lock. All locks share one sequence of resourceVersions.
func (w *multiLockWorld) write(t *rapid.T, i int, next protocol.State) bool {
	w.locks[i].version = w.version
	err := w.locks[i].update(next)
	w.version = w.locks[i].version
	if err != nil && err != errConflict { //nolint:errorlint // the server returns it as it is
		t.Fatal(err)
	}
	return err == nil
}

// step makes a controller plan for a group, or perform its next write.
func (w *multiLockWorld) step(t *rapid.T) {
	groups := slices.Concat(w.waiting, w.unobservedStarts)
	if len(groups) == 0 {
		return
	}
	g := rapid.SampledFrom(groups).Draw(t, "who")
	plan := &g.plans[rapid.IntRange(0, 1).Draw(t, "controller")]
	if *plan == nil {
		w.decide(t, g, plan)
		return
	}
	written := len(g.locks) - len(*plan)
	if ok := w.write(t, g.locks[written], (*plan)[0]); ok && len(*plan) > 1 {
		*plan = (*plan)[1:]
	} else {
		*plan = nil
	}
}

// decide plans the writes for a group. A group that holds all its locks starts working.
func (w *multiLockWorld) decide(t *rapid.T, g *group, plan *[]protocol.State) {
	var states []protocol.State
	for _, i := range g.locks {
		states = append(states, w.locks[i].read())
	}
	next, err := protocol.GrantAll(states, func(v1alpha1.DistLockSpec) v1alpha1.Waiter { return exclusive(g.owner) }, 0, noon)
	at := slices.Index(w.waiting, g)
	if err != nil {
		for _, i := range g.locks {
			if !g.mayCollect && at >= 0 {
				w.write(t, i, w.locks[i].read().RollBack(g.owner, noon))
			}
		}
		return
	}
	for i := range next {
		if next[i].Differs(states[i]) {
			*plan = next
			return
		}
	}
	if at >= 0 {
		w.work[g.owner] = g.locks
		w.waiting = slices.Delete(w.waiting, at, at+1)
		w.unobservedStarts = append(w.unobservedStarts, g)
	}
}

// collect queues the first group for one of its locks, as the controller does after a long wait.
func (w *multiLockWorld) collect(t *rapid.T) {
	if len(w.waiting) == 0 {
		return
	}
	g := w.waiting[0]
	g.mayCollect = true
	i := rapid.SampledFrom(g.locks).Draw(t, "lock")
	next := w.locks[i].read()
	if _, holds := next.Hold(g.owner); !holds && len(next.Status.Queue) == 0 && len(next.Status.Holders) > 0 {
		next.Status.Queue = []v1alpha1.Waiter{exclusive(g.owner)}
		w.write(t, i, next)
	}
}

func (w *multiLockWorld) check(t *rapid.T) {
	for owner, locks := range w.work {
		var tokens []int64
		for _, i := range locks {
			h, _ := w.locks[i].read().Hold(owner)
			tokens = append(tokens, h.FencingToken)
		}
		if first := tokens[0]; first == 0 || slices.ContainsFunc(tokens, func(t int64) bool { return t != first }) {
			t.Fatalf("%s works with the tokens %v of the locks %v", owner, tokens, locks)
		}
	}
}

// A replica that has read one lock before another replica granted it keeps the token, which may already be in use.
func TestGrantAll_StaleReadKeepsToken(t *testing.T) {
	w := bound(exclusive("a"))
	held := play(t, v1alpha1.DistLockSpec{}, step{acquire(w), nil, "a=100"}).read()
	stale := newServer(90, v1alpha1.DistLockSpec{}).read()
	stale.Status.Queue = []v1alpha1.Waiter{w}
	next, err := protocol.GrantAll([]protocol.State{held, stale}, func(v1alpha1.DistLockSpec) v1alpha1.Waiter { return w }, 0, noon)
	if token := protocol.GreatestToken(next, w.Owner); err != nil || token != 100 {
		t.Errorf("got the token %d, and the error %v", token, err)
	}
}

func TestCheckLocks_EachNameOnce(t *testing.T) {
	for names, valid := range map[string]bool{"a,b": true, "a,a": false} {
		if err := protocol.CheckLocks(protocol.LockNames(names)); (err == nil) != valid {
			t.Errorf("%s: got %v", names, err)
		}
	}
}

// A request whose greatest possible token was withdrawn gets no hold. The API server would reject each of its grants, and
// the multi-lock requests behind it would wait.
func TestGrantAll_LastTokenWithdrawn(t *testing.T) {
	request := func(v1alpha1.DistLockSpec) v1alpha1.Waiter { return exclusive("a") }
	next, err := protocol.GrantAll([]protocol.State{{Version: 100}}, request, v1alpha1.MaxToken, noon)
	if !errors.Is(err, protocol.ErrTokensExhausted) {
		t.Errorf("got the token %d, and the error %v", protocol.GreatestToken(next, "a"), err)
	}
}

// A duplicate of running work stays out of the queue for as long as that work takes. Free permits must not stay unused
// behind it.
func TestPrecedesMultiLock_DuplicateWork(t *testing.T) {
	s := protocol.State{Spec: semaphore(2)}
	s.Spec.Remember = 1
	for once, want := range map[string]bool{"": true, "work": false} {
		r := protocol.Request{Waiter: shared("a", 1), Once: once}
		if got := s.PrecedesMultiLock(r, "app"); got != want {
			t.Errorf("with the work %q: got %t, want %t", once, got, want)
		}
	}
}
