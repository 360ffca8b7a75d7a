package protocol_test

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// noon is an arbitrary wall time.
var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

const lease = 15 // seconds

// step is one operation on the stored lock, with its expected error and resulting state.
type step struct {
	do   operation
	err  error
	want string
}

// operation reads the lock, decides, and stores the decision.
type operation func(s *server) error

// play runs steps one after the other. The first write replaces version 100 of the lock,
// and each write adds one to the version.
func play(t *testing.T, spec v1alpha1.DistLockSpec, steps ...step) *server {
	t.Helper()
	s := newServer(100, spec)
	for i, st := range steps {
		if err := st.do(s); !errors.Is(err, st.err) {
			t.Fatalf("step %d: error %v, want %v", i+1, err, st.err)
		}
		if got := show(s.lock.Status); got != st.want {
			t.Fatalf("step %d:\n got %s\nwant %s", i+1, got, st.want)
		}
	}
	return s
}

// transition returns an operation that makes one state transition. It checks that the input state is never modified,
// and is returned on an error.
func transition(f func(protocol.State) (protocol.State, error)) operation {
	return func(s *server) error {
		given, same := s.read(), s.read()
		next, err := f(given)
		if !reflect.DeepEqual(given, same) {
			return fmt.Errorf("the input state was modified:\n is  %s\n was %s", show(given.Status), show(same.Status))
		}
		if err != nil {
			if !reflect.DeepEqual(next, same) {
				return fmt.Errorf("the error %w was returned with a changed state: %s", err, show(next.Status))
			}
			return err
		}
		if err := protocol.Validate(given.Spec, given.Status, next.Status); err != nil {
			return fmt.Errorf("%s is no legal write after %s: %w", show(next.Status), show(given.Status), err)
		}
		return s.update(next)
	}
}

func acquire(w v1alpha1.Waiter) operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.Acquire(w, noon) })
}

func renew(owner string, token int64, now time.Time) operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.Renew(owner, token, now) })
}

func revoke(owner string) operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.Revoke(owner, noon) })
}

func release(owner string, token int64, heldFor time.Duration) operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.Release(owner, token, heldFor, noon) })
}

func expire(owner string, token int64, heldFor time.Duration) operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.Expire(owner, token, heldFor, noon) })
}

func open() operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.EndCooldown(), nil })
}

func handOver() operation {
	return transition(func(s protocol.State) (protocol.State, error) { return s.HandOver(noon), nil })
}

func decide(o protocol.Observed) operation {
	return transition(func(s protocol.State) (protocol.State, error) {
		next, _ := protocol.Decide(s, o, noon)
		return next, nil
	})
}

// queue stores a queue, as a controller does.
func queue(ws ...v1alpha1.Waiter) operation {
	return func(s *server) error {
		next := s.read()
		next.Status.Queue, next.Status.Waiting = ws, int32(len(ws))
		return s.update(next)
	}
}

func setSpec(change func(*v1alpha1.DistLockSpec)) operation {
	return func(s *server) error {
		spec := *s.lock.Spec.DeepCopy()
		change(&spec)
		s.setSpec(spec)
		return nil
	}
}

// recreate deletes the lock and creates it again.
func recreate() operation {
	return func(s *server) error {
		spec := s.lock.Spec
		s.delete()
		s.create(spec)
		return nil
	}
}

func exclusive(owner string) v1alpha1.Waiter {
	return v1alpha1.Waiter{Owner: owner, Mode: v1alpha1.Exclusive, Permits: 1, LeaseDurationSeconds: new(int32(lease))}
}

func shared(owner string, permits int32) v1alpha1.Waiter {
	return v1alpha1.Waiter{Owner: owner, Mode: v1alpha1.Shared, Permits: permits, LeaseDurationSeconds: new(int32(lease))}
}

// bound returns the request without its lease.
func bound(w v1alpha1.Waiter) v1alpha1.Waiter {
	w.LeaseDurationSeconds = nil
	return w
}

func semaphore(capacity int32) v1alpha1.DistLockSpec {
	return v1alpha1.DistLockSpec{Capacity: &capacity}
}

// show formats a status as one line: the holds with their tokens (= Exclusive, ~ Shared, x permits, ! revoked), then <
// and the queue, then the cooldown.
func show(st v1alpha1.DistLockStatus) string {
	var parts []string
	for _, h := range st.Holders {
		sign, revoked := "=", ""
		if h.Mode == v1alpha1.Shared {
			sign = "~"
		}
		if h.RevokeTime != nil {
			revoked = "!"
		}
		parts = append(parts, h.Owner+sign+fmt.Sprint(h.FencingToken)+formatPermits(h.Permits)+revoked)
	}
	if len(parts) == 0 {
		parts = append(parts, "free")
	}
	if st.ClosedSeconds > 0 {
		parts = append(parts, fmt.Sprintf("closed %ds", st.ClosedSeconds))
	}
	if len(st.Queue) > 0 {
		parts = append(parts, "<")
	}
	for _, w := range st.Queue {
		parts = append(parts, w.Owner+formatPermits(w.Permits))
	}
	return strings.Join(parts, " ")
}

func formatPermits(permits int32) string {
	if permits == 1 {
		return ""
	}
	return fmt.Sprintf("x%d", permits)
}

// observer records when it last saw each hold change and each cooldown begin. It detects a renewal only by a change of
// renewTime.
type observer struct {
	holds  map[string]observation
	closed observation
}

type observation struct {
	what           string
	first, changed time.Duration
}

// observe records a version, and returns the observer's facts.
func (e *observer) observe(st v1alpha1.DistLockStatus, now time.Duration) protocol.Observed {
	o := protocol.Observed{Holds: map[string]protocol.HoldFacts{}}
	before := e.holds
	e.holds = map[string]observation{}
	for _, h := range st.Holders {
		hold, seen := fmt.Sprint(h.Owner, h.FencingToken), observation{fmt.Sprint(h.RenewTime.UnixNano()), now, now}
		if old, ok := before[hold]; ok {
			seen.first = old.first
			if old.what == seen.what {
				seen = old
			}
		}
		e.holds[hold] = seen
		o.Holds[h.Owner] = protocol.HoldFacts{Unchanged: now - seen.changed, Held: now - seen.first}
	}
	if closed := fmt.Sprint(st.ClosedSeconds, st.FencingToken); closed != e.closed.what {
		e.closed = observation{closed, now, now}
	}
	o.CooldownAge = now - e.closed.changed
	return o
}

// simulation is a lock with one controller, which acts only after a write and at its own deadlines. Each holder has
// its own wall clock, and the controller's time is monotonic.
type simulation struct {
	*server
	observer   observer
	now, due   time.Duration // due is zero if there is no deadline
	requests   []protocol.Request
	ended      map[string]bool // owners of holds whose Job or claim has ended
	log        []string        // each stored status, with its time
	lastLogged string          // the status that was last logged
}

type event struct {
	at time.Duration
	do func(*simulation) error
}

// run plays the given events in order, with the controller's decisions between and after them.
func run(t *testing.T, spec v1alpha1.DistLockSpec, events ...event) *simulation {
	t.Helper()
	n := &simulation{server: newServer(100, spec), ended: map[string]bool{}, lastLogged: "free"}
	for len(events) > 0 || n.due > 0 {
		if n.due > 0 && (len(events) == 0 || n.due < events[0].at) {
			n.now, n.due = n.due, 0
		} else {
			e := events[0]
			events, n.now = events[1:], e.at
			if err := e.do(n); err != nil {
				t.Fatalf("%v: %v", n.now, err)
			}
			n.note()
		}
		if err := n.control(); err != nil {
			t.Fatalf("%v: the controller: %v", n.now, err)
		}
		if len(n.log) > 1000 {
			t.Fatal("the controller keeps writing")
		}
	}
	return n
}

// note logs the stored status if it has changed.
func (n *simulation) note() {
	if line := show(n.lock.Status); line != n.lastLogged {
		n.lastLogged = line
		n.log = append(n.log, fmt.Sprintf("%v: %s", n.now, line))
	}
}

// control makes decisions until no write is needed.
func (n *simulation) control() error {
	for {
		for _, h := range n.lock.Status.Holders {
			n.leave(h.Owner)
		}
		o := n.observer.observe(n.lock.Status, n.now)
		o.Requests = n.requests
		for owner := range n.ended {
			f := o.Holds[owner]
			f.Ended = true
			o.Holds[owner] = f
		}
		version := n.version
		next, e := protocol.Decide(n.read(), o, noon.Add(n.now))
		if err := n.update(next); err != nil {
			return err
		}
		n.note()
		if n.version == version {
			if n.due = 0; e.RequeueAfter > 0 {
				n.due = n.now + e.RequeueAfter
			}
			return nil
		}
	}
}

// leave removes the request of a new holder.
func (n *simulation) leave(owner string) {
	n.requests = slices.DeleteFunc(n.requests, func(r protocol.Request) bool { return r.Owner == owner })
}

func try(do operation) func(*simulation) error {
	return func(n *simulation) error { return do(n.server) }
}

// fails returns an event with an operation that must fail.
func fails(do operation, want error) func(*simulation) error {
	return func(n *simulation) error {
		if err := do(n.server); !errors.Is(err, want) {
			return fmt.Errorf("error %w, want %w", err, want)
		}
		return nil
	}
}

func wait(ws ...v1alpha1.Waiter) func(*simulation) error {
	return func(n *simulation) error {
		for _, w := range ws {
			n.requests = append(n.requests, protocol.Request{Waiter: w, Since: noon.Add(n.now), FirstVersion: int64(len(n.log)*100 + len(n.requests))})
		}
		return nil
	}
}

func end(owner string) func(*simulation) error {
	return func(n *simulation) error { n.ended[owner] = true; return nil }
}

// endAndWaitAgain ends the hold of a suspended Job, which goes to the end of the queue.
func endAndWaitAgain(w v1alpha1.Waiter) func(*simulation) error {
	return func(n *simulation) error {
		n.ended[w.Owner] = true
		if err := n.control(); err != nil {
			return err
		}
		delete(n.ended, w.Owner)
		return wait(w)(n)
	}
}

func expectLog(t *testing.T, n *simulation, want ...string) {
	t.Helper()
	if got, want := strings.Join(n.log, "\n"), strings.Join(want, "\n"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

const second = time.Second

// A lease is observed and expired, and the lock is handed over after the delay.
func TestScenario_ExpiryAndLockDelay(t *testing.T) {
	backwards := noon.Add(-time.Hour) // the holder's clock is wrong, and stands still
	n := run(t, v1alpha1.DistLockSpec{LockDelaySeconds: 5},
		event{0, try(acquire(exclusive("a")))},
		event{1 * second, wait(exclusive("b"))},
		event{2 * second, wait(exclusive("c"))},
		event{5 * second, try(renew("a", 100, backwards))},
		event{10 * second, try(renew("a", 100, backwards))}, // then it dies
		event{35 * second, fails(release("a", 100, 35*second), protocol.ErrNotHeld)},
		event{36 * second, fails(renew("a", 100, noon), protocol.ErrNotHeld)},
		event{40 * second, try(renew("b", 106, noon))},
		event{41 * second, try(revoke("b"))},
		event{42 * second, fails(renew("b", 106, noon.Add(time.Hour)), protocol.ErrRevoked)},
		event{70 * second, try(release("c", 110, 8*second))},
	)
	expectLog(t, n,
		"0s: a=100",
		"1s: a=100 < b",
		"2s: a=100 < b c",
		"26.5s: free closed 5s < b c",
		"31.5s: b=106 < c",
		"41s: b=106! < c",
		"56.5s: free closed 5s < c",
		"1m1.5s: c=110",
		"1m10s: free",
	)
}

// A holder that keeps renewing never expires, whatever its wall clock does.
func TestScenario_RenewingHolderNeverExpires(t *testing.T) {
	clocks := []time.Time{noon, noon, noon.Add(-time.Hour), noon.Add(time.Hour), noon, {}, noon.Add(time.Minute)}
	events := []event{{0, try(acquire(exclusive("a")))}, {0, wait(exclusive("b"))}}
	for at := 5 * second; at <= time.Hour; at += 5 * second {
		events = append(events, event{at, try(renew("a", 100, clocks[int(at/second/5)%len(clocks)]))})
	}
	n := run(t, v1alpha1.DistLockSpec{}, events...)
	expectLog(t, n,
		"0s: a=100",
		"0s: a=100 < b",
		fmt.Sprintf("%v: b=%d", time.Hour+16500*time.Millisecond, n.lock.Status.FencingToken), // not earlier
		fmt.Sprintf("%v: free", time.Hour+33*second),                                          // b never renewed
	)
}

// Jobs run one at a time, and a revoked Job rejoins the end of the queue.
func TestScenario_RevokedJobRejoinsQueue(t *testing.T) {
	a, b, c := bound(exclusive("a")), bound(exclusive("b")), bound(exclusive("c"))
	n := run(t, v1alpha1.DistLockSpec{MaxHoldSeconds: new(int32(60))},
		event{0, wait(a, b, c)},
		event{61 * second, endAndWaitAgain(a)}, // its pods have ended
		event{70 * second, end("b")},
		event{80 * second, end("c")},
		event{90 * second, end("a")},
	)
	expectLog(t, n,
		"0s: a=100 < b c",
		"1m0s: a=100! < b c",
		"1m1s: b=102 < c",
		"1m1s: b=102 < c a",
		"1m10s: c=104 < a",
		"1m20s: a=105",
		"1m30s: free",
	)
}

// A run that is shorter than the clock skew does not execute twice.
func TestScenario_ShortRunWithSkewedClocks(t *testing.T) {
	a, b := bound(exclusive("a")), bound(exclusive("b"))
	n := run(t, v1alpha1.DistLockSpec{MinHoldSeconds: 10},
		event{0, wait(a)},
		event{500 * time.Millisecond, end("a")},
		event{600 * time.Millisecond, fails(acquire(exclusive("x")), protocol.ErrCooldown)},
		event{5 * second, wait(b)},
		event{12 * second, fails(acquire(exclusive("x")), protocol.ErrHeld)},
	)
	expectLog(t, n,
		"0s: a=100",
		"500ms: free closed 10s",
		"5s: free closed 10s < b",
		"10.5s: b=103",
	)
}

// An observer's timer restarts when a second cooldown begins, even if the first had almost elapsed.
func TestScenario_RepeatedCooldown(t *testing.T) {
	n := run(t, v1alpha1.DistLockSpec{MinHoldSeconds: 10},
		event{0, try(acquire(bound(shared("s", 1))))},
		event{5 * second, try(acquire(bound(shared("u", 1))))},
		event{6 * second, try(release("s", 100, 6*second))},
		event{7 * second, wait(exclusive("a"))},
		event{9900 * time.Millisecond, try(release("u", 101, 4900*time.Millisecond))},
	)
	expectLog(t, n,
		"0s: s~100",
		"5s: s~100 u~101",
		"6s: u~101 closed 4s",
		"7s: u~101 closed 4s < a",
		"9.9s: free closed 6s < a",
		"15.9s: a=105",
		"32.4s: free",
	)
}

// Holds drain after the capacity is lowered.
func TestScenario_CapacityLowered(t *testing.T) {
	w := func(owner string) v1alpha1.Waiter { return bound(shared(owner, 1)) }
	n := run(t, semaphore(4),
		event{0, wait(w("s"), w("u"), w("v"), w("w"), w("x"), w("y"))},
		event{1 * second, try(setSpec(func(s *v1alpha1.DistLockSpec) { s.Capacity = new(int32(2)) }))},
		event{2 * second, end("s")},
		event{3 * second, end("v")},
		event{4 * second, end("u")},
		event{5 * second, end("w")},
		event{6 * second, try(setSpec(func(s *v1alpha1.DistLockSpec) { s.Capacity = new(int32(3)) }))},
	)
	expectLog(t, n,
		"0s: s~100 u~100 v~100 w~100 < x y",
		"2s: u~100 v~100 w~100 < x y",
		"3s: u~100 w~100 < x y",
		"4s: w~100 x~104 < y",
		"5s: x~104 y~105",
	)
}

// While the controller is down, each release grants the lock to the head of the stored queue.
func TestScenario_HandoversInQueueOrder(t *testing.T) {
	s := newServer(100, v1alpha1.DistLockSpec{})
	var ws []v1alpha1.Waiter
	for i := range 32 {
		ws = append(ws, exclusive(fmt.Sprint("w", i)))
	}
	if err := errors.Join(acquire(exclusive("a"))(s), queue(ws...)(s)); err != nil {
		t.Fatal(err)
	}
	last := s.lock.Status.Holders[0]
	for i, w := range ws {
		if err := release(last.Owner, last.FencingToken, second)(s); err != nil {
			t.Fatal(err)
		}
		h := s.lock.Status.Holders
		if len(h) != 1 || h[0].Owner != w.Owner || s.lock.Status.LastGranted != w.Owner || len(s.lock.Status.Queue) != 31-i {
			t.Fatalf("after release %d: %s, lastGranted %s", i+1, show(s.lock.Status), s.lock.Status.LastGranted)
		}
		last = h[0]
	}
}

func TestScenario_RenewalRacesExpiry(t *testing.T) {
	for _, renewalFirst := range []bool{true, false} {
		s := newServer(100, v1alpha1.DistLockSpec{})
		if err := acquire(exclusive("a"))(s); err != nil {
			t.Fatal(err)
		}
		renewal, err1 := s.read().Renew("a", 100, noon)
		expiry, err2 := s.read().Expire("a", 100, time.Hour, noon)
		if err := errors.Join(err1, err2); err != nil {
			t.Fatal(err)
		}
		first, second, want := expiry, renewal, "free"
		if renewalFirst {
			first, second, want = renewal, expiry, "a=100"
		}
		if err := s.update(first); err != nil {
			t.Fatal(err)
		}
		if err := s.update(second); !errors.Is(err, errConflict) || show(s.lock.Status) != want {
			t.Errorf("error %v, %s; want %s", err, show(s.lock.Status), want)
		}
	}
}
