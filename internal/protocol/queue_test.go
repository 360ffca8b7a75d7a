package protocol_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// requestAt returns a request that joined the queue the given number of seconds after noon. seen is its observation
// order.
func requestAt(w v1alpha1.Waiter, second int, seen int64) protocol.Request {
	return protocol.Request{Waiter: w, Since: noon.Add(time.Duration(second) * time.Second), FirstVersion: seen}
}

// running returns the request of a Job whose pods run without the lock.
func running(r protocol.Request) protocol.Request {
	r.Running = true
	return r
}

// ahead returns a request that is moved ahead in the queue.
func ahead(d time.Duration, r protocol.Request) protocol.Request {
	r.Ahead = d
	return r
}

// timedOut returns a request whose wait has timed out.
func timedOut(r protocol.Request) protocol.Request {
	r.TimedOut = true
	return r
}

// requestsInOrder returns Exclusive requests that joined the queue one second apart.
func requestsInOrder(owners ...string) []protocol.Request {
	var rs []protocol.Request
	for i, o := range owners {
		rs = append(rs, requestAt(exclusive(o), i, int64(i)))
	}
	return rs
}

func owners(rs []protocol.Request) string {
	var names []string
	for _, r := range rs {
		names = append(names, r.Owner)
	}
	return strings.Join(names, " ")
}

// heldBy returns a lock with an Exclusive bound hold.
func heldBy(owner string) protocol.State {
	return protocol.State{Version: 100, Status: v1alpha1.DistLockStatus{
		FencingToken: 50, LastGranted: owner,
		Holders: []v1alpha1.Hold{{Owner: owner, Mode: v1alpha1.Exclusive, Permits: 1, FencingToken: 50}},
	}}
}

func waiters(owners ...string) []v1alpha1.Waiter {
	var ws []v1alpha1.Waiter
	for _, o := range owners {
		ws = append(ws, exclusive(o))
	}
	return ws
}

// Requests are served in the order in which they arrived.
func TestQueue_FIFO(t *testing.T) {
	for name, c := range map[string]struct {
		stored   []v1alpha1.Waiter
		requests []protocol.Request
		want     string
	}{
		"by second, regardless of observation order": {
			requests: []protocol.Request{requestAt(exclusive("a"), 3, 1), requestAt(exclusive("b"), 2, 2), requestAt(exclusive("c"), 1, 3)},
			want:     "c b a",
		},
		"within a second as first seen": {
			requests: []protocol.Request{requestAt(exclusive("a"), 1, 3), requestAt(exclusive("b"), 1, 2), requestAt(exclusive("c"), 1, 1)},
			want:     "c b a",
		},
		"seen together, by owner": {
			requests: []protocol.Request{requestAt(exclusive("c"), 1, 1), requestAt(exclusive("a"), 1, 1), requestAt(exclusive("b"), 1, 1)},
			want:     "a b c",
		},
		"within a second as another controller stored them": {
			stored:   waiters("b", "c"),
			requests: []protocol.Request{requestAt(exclusive("a"), 1, 1), requestAt(exclusive("c"), 1, 2), requestAt(exclusive("b"), 1, 3)},
			want:     "b c a",
		},
		"but an earlier second goes before what was stored": {
			stored:   waiters("b", "c"),
			requests: []protocol.Request{requestAt(exclusive("a"), 0, 9), requestAt(exclusive("b"), 1, 1), requestAt(exclusive("c"), 1, 2)},
			want:     "a b c",
		},
		"fractions of a second do not count": {
			requests: []protocol.Request{
				{Waiter: exclusive("a"), Since: noon.Add(900 * time.Millisecond), FirstVersion: 1},
				{Waiter: exclusive("b"), Since: noon.Add(100 * time.Millisecond), FirstVersion: 2},
			},
			want: "a b",
		},
		"those whose pods run go first": {
			stored:   waiters("a", "b"),
			requests: []protocol.Request{requestAt(exclusive("a"), 1, 1), requestAt(exclusive("b"), 2, 2), running(requestAt(exclusive("c"), 3, 3))},
			want:     "c a b",
		},
		"priority moves a request ahead by its duration": {
			stored:   waiters("a", "b"),
			requests: []protocol.Request{requestAt(exclusive("a"), 1, 1), requestAt(exclusive("b"), 20, 2), ahead(10*time.Second, requestAt(exclusive("c"), 25, 3))},
			want:     "a c b",
		},
		"a revoked Job follows all earlier waiters": {
			stored:   waiters("a", "b", "c"),
			requests: []protocol.Request{requestAt(exclusive("a"), 60, 1), requestAt(exclusive("b"), 2, 2), requestAt(exclusive("c"), 3, 3)},
			want:     "b c a",
		},
	} {
		for seed := range uint64(10) {
			s := heldBy("h")
			s.Status.Queue = c.stored
			rand.New(rand.NewPCG(1, seed)).Shuffle(len(c.requests), func(i, j int) { c.requests[i], c.requests[j] = c.requests[j], c.requests[i] })
			_, e := protocol.Decide(s, protocol.Observed{Requests: c.requests}, noon)
			if got := owners(e.Waiting); got != c.want {
				t.Errorf("%s: %s, want %s", name, got, c.want)
				break
			}
		}
	}
}

// A request that is giving up is either granted immediately or leaves the queue.
func TestQueue_TimedOutWaiterIsGrantedOrRemoved(t *testing.T) {
	free := protocol.State{Version: 100}
	readers := heldBy("r")
	readers.Status.Holders[0].Mode = v1alpha1.Shared
	for name, c := range map[string]struct {
		given                     protocol.State
		requests                  []protocol.Request
		granted, left, stillWaits string
	}{
		"the lock is free":                 {free, []protocol.Request{timedOut(requestAt(exclusive("a"), 1, 1))}, "a", "", ""},
		"it is held":                       {heldBy("h"), []protocol.Request{timedOut(requestAt(exclusive("a"), 1, 1)), requestAt(exclusive("b"), 2, 2)}, "", "a", "b"},
		"another request is first":         {free, []protocol.Request{requestAt(exclusive("a"), 1, 1), timedOut(requestAt(exclusive("b"), 2, 2))}, "a", "b", ""},
		"it blocks no other request":       {readers, []protocol.Request{timedOut(requestAt(exclusive("a"), 1, 1)), requestAt(shared("b", 1), 2, 2)}, "b", "a", ""},
		"its pods run, so it has to stay":  {heldBy("h"), []protocol.Request{timedOut(running(requestAt(exclusive("a"), 1, 1)))}, "", "", "a"},
		"it would be next, and time is up": {heldBy("h"), []protocol.Request{timedOut(requestAt(exclusive("a"), 1, 1))}, "", "a", ""},
	} {
		c.given.Status.Queue = waiters("a")
		next, e := protocol.Decide(c.given, protocol.Observed{Requests: c.requests}, noon)
		var granted []string
		for _, h := range e.Granted {
			granted = append(granted, h.Owner)
		}
		if got := strings.Join(granted, " "); got != c.granted || owners(e.GaveUp) != c.left || owners(e.Waiting) != c.stillWaits {
			t.Errorf("%s: granted to %q, %q left, %q wait", name, got, owners(e.GaveUp), owners(e.Waiting))
		}
		for _, w := range next.Status.Queue {
			if strings.Contains(c.left, w.Owner) {
				t.Errorf("%s: %s is still in the stored queue", name, w.Owner)
			}
		}
	}
}

// The stored queue is written only when it is outdated.
func TestQueue_WrittenOnlyIfOutdated(t *testing.T) {
	var ten []string
	for i := range 10 {
		ten = append(ten, fmt.Sprintf("w%02d", i))
	}
	for name, c := range map[string]struct {
		stored, waiting []string
		want            []string // nil: no write
	}{
		"no waiters":                               {nil, nil, nil},
		"the queue is what waits":                  {ten[:3], ten[:3], nil},
		"the first arrival":                        {nil, ten[:1], ten[:1]},
		"an arrival while it is low":               {ten[:7], ten[:8], ten[:8]},
		"an arrival while it is long enough":       {ten[:8], ten[:9], nil},
		"arrivals while it is long enough":         {ten[:8], ten, nil},
		"it ran low with more waiting":             {ten[1:8], ten[1:], ten[1:]},
		"short, with no further waiters":           {ten[1:8], ten[1:8], nil},
		"one in it waits no more":                  {ten[:9], ten[1:9], ten[1:9]},
		"the last in it waits no more":             {ten[:9], ten[:8], ten[:8]},
		"all stored waiters have left":             {ten[:2], nil, []string{}},
		"one waits no more while there are others": {ten[:8], append(ten[:3:3], ten[4:]...), append(ten[:3:3], ten[4:]...)},
		"it is in another order":                   {[]string{"w01", "w00"}, ten[:2], ten[:2]},
		"a new waiter precedes the stored ones":    {ten[1:10], ten, ten},
	} {
		s := heldBy("h")
		s.Status.Queue, s.Status.Waiting = waiters(c.stored...), 77
		next, e := protocol.Decide(s, protocol.Observed{Requests: requestsInOrder(c.waiting...)}, noon)
		if got, want := owners(e.Waiting), strings.Join(c.waiting, " "); got != want {
			t.Errorf("%s: %q wait, want %q", name, got, want)
		}
		if c.want == nil {
			if !reflect.DeepEqual(next, s) {
				t.Errorf("%s: written as %s", name, show(next.Status))
			}
			continue
		}
		want := heldBy("h").Status
		want.Queue = waiters(c.want...)
		if show(next.Status) != show(want) || int(next.Status.Waiting) != len(c.waiting) {
			t.Errorf("%s: %s, waiting %d", name, show(next.Status), next.Status.Waiting)
		}
	}
}

// The count must be corrected soon, but without a write for each of hundreds of arrivals.
func TestQueue_WaiterCountIsRateLimited(t *testing.T) {
	s := heldBy("h")
	s.Status.Queue, s.Status.Waiting = waiters("w0", "w1", "w2", "w3", "w4", "w5", "w6", "w7"), 8
	o := protocol.Observed{Requests: requestsInOrder("w0", "w1", "w2", "w3", "w4", "w5", "w6", "w7", "w8"), MoreWaiting: 21}
	for _, c := range []struct {
		counted time.Duration
		waiting int32
		next    time.Duration
	}{{0, 8, 3 * time.Second}, {time.Second, 8, 2 * time.Second}, {3 * time.Second, 30, 0}, {time.Hour, 30, 0}} {
		o.WaitingCountAge = c.counted
		next, e := protocol.Decide(s, o, noon)
		if next.Status.Waiting != c.waiting || next.Differs(s) != (c.waiting == 30) || e.RequeueAfter != c.next {
			t.Errorf("wrong for %v: %d waiting, next look in %v; want %d, %v", c.counted, next.Status.Waiting, e.RequeueAfter, c.waiting, c.next)
		}
	}
	s.Status.Waiting = 30
	if next, e := protocol.Decide(s, o, noon); next.Differs(s) || e.RequeueAfter != 0 {
		t.Errorf("the queue was current, but %s is written, or a requeue is due in %v", show(next.Status), e.RequeueAfter)
	}
}

// A waiter whose request has changed is stored again.
func TestQueue_ChangedRequestIsRewritten(t *testing.T) {
	was, is := shared("a", 1), shared("a", 2)
	s := heldBy("h")
	s.Status.Queue = []v1alpha1.Waiter{was}
	next, _ := protocol.Decide(s, protocol.Observed{Requests: []protocol.Request{requestAt(is, 1, 1)}}, noon)
	if !reflect.DeepEqual(next.Status.Queue, []v1alpha1.Waiter{is}) {
		t.Errorf("%+v", next.Status.Queue)
	}
}

// The queue is updated along with any other write.
func TestQueue_UpdatedInSameWrite(t *testing.T) {
	s := heldBy("h")
	s.Status.Queue = waiters("w0", "w1", "w2", "w3", "w4", "w5", "w6", "w7", "w8")
	requests := requestsInOrder("w0", "w1", "w2", "w3", "w4", "w5", "w6", "w7", "w8", "w9")
	next, _ := protocol.Decide(s, protocol.Observed{Requests: requests, Holds: map[string]protocol.HoldFacts{"h": {Ended: true}}}, noon)
	if got, want := show(next.Status), "w0=100 < w1 w2 w3 w4 w5 w6 w7 w8 w9"; got != want || next.Status.Waiting != 9 {
		t.Errorf("%s, waiting %d; want %s", got, next.Status.Waiting, want)
	}
}

// The stored queue has the first 16 waiters and the total count.
func TestQueue_StoresFirst16AndTotal(t *testing.T) {
	var all []string
	for i := range 100 {
		all = append(all, fmt.Sprintf("w%02d", i))
	}
	next, e := protocol.Decide(heldBy("h"), protocol.Observed{Requests: requestsInOrder(all...)}, noon)
	if len(next.Status.Queue) != 16 || next.Status.Queue[15].Owner != "w15" || next.Status.Waiting != 100 || len(e.Waiting) != 100 {
		t.Errorf("%s, waiting %d, %d", show(next.Status), next.Status.Waiting, len(e.Waiting))
	}
}

// A handover subtracts the granted waiters from the count.
func TestQueue_HandoverDecrementsWaiterCount(t *testing.T) {
	s := play(t, v1alpha1.DistLockSpec{},
		step{acquire(exclusive("a")), nil, "a=100"},
		step{queue(shared("s", 1), shared("u", 1), exclusive("b")), nil, "a=100 < s u b"},
		step{release("a", 100, 0), nil, "s~102 u~102 < b"},
	)
	if s.lock.Status.Waiting != 1 {
		t.Errorf("waiting %d", s.lock.Status.Waiting)
	}
}

// An acquisition outside the queue does not change the waiter count.
func TestQueue_DirectAcquisitionKeepsCount(t *testing.T) {
	s := newServer(100, v1alpha1.DistLockSpec{})
	state := s.read()
	state.Status.Waiting = 3 // the number is wrong now
	if err := s.update(state); err != nil {
		t.Fatal(err)
	}
	if err := acquire(exclusive("a"))(s); err != nil || s.lock.Status.Waiting != 3 {
		t.Errorf("error %v, waiting %d", err, s.lock.Status.Waiting)
	}
}

// A request without a mode gets the lock's default mode.
func TestMode_DefaultFollowsLock(t *testing.T) {
	x, sh := v1alpha1.Exclusive, v1alpha1.Shared
	plain, sem := v1alpha1.DistLockSpec{}, semaphore(5)
	for _, c := range []struct {
		spec        v1alpha1.DistLockSpec
		mode        *v1alpha1.Mode
		permits     *int32
		wantMode    v1alpha1.Mode
		wantPermits int32
	}{
		{plain, nil, nil, x, 1},
		{sem, nil, nil, sh, 1},
		{sem, nil, new(int32(3)), sh, 3},
		{plain, nil, new(int32(3)), x, 1},
		{plain, &sh, nil, sh, 1},
		{plain, &sh, new(int32(3)), sh, 3},
		{sem, &x, nil, x, 1},
		{sem, &x, new(int32(3)), x, 1},
	} {
		ref := &v1alpha1.ObjectRef{Name: "j"}
		w := protocol.NewWaiter(c.spec, "o", c.mode, c.permits, new(int32(9)), ref)
		want := v1alpha1.Waiter{Owner: "o", Mode: c.wantMode, Permits: c.wantPermits, LeaseDurationSeconds: new(int32(9)), Ref: ref}
		if !reflect.DeepEqual(w, want) {
			t.Errorf("%+v: %+v", c, w)
		}
	}
}

// A request that may never be granted keeps no other request waiting, and does not acquire several locks.
func TestQueue_SkippedRequestBlocksNobody(t *testing.T) {
	type request = protocol.Request
	type result struct{ blocksLater, precedesMultiLock, isMultiLockCandidate bool }
	w := shared("a", 1)
	for name, c := range map[string]struct {
		request request
		want    result
	}{
		"ordinary":         {request{Waiter: w}, result{true, true, true}},
		"holder":           {request{Waiter: shared("holder", 1)}, result{}},
		"invalid":          {request{Waiter: w, Ineligible: true, Invalid: errors.New("invalid")}, result{}},
		"too many permits": {request{Waiter: shared("a", 3)}, result{}},
		"lost member":      {request{Waiter: w, FromMember: true, Deferred: protocol.MemberLost}, result{}},
		"outdated":         {request{Waiter: w, Outdated: "its CronJob has changed"}, result{precedesMultiLock: true}},
		"shared work":      {request{Waiter: w, Once: "work"}, result{isMultiLockCandidate: true}},
		"without the lock": {request{Waiter: w, Running: true}, result{blocksLater: true, precedesMultiLock: true}},
	} {
		s := play(t, semaphore(2), step{acquire(shared("holder", 1)), nil, "holder~100"}).read()
		s.Spec.Remember = 1
		got := result{blocksLater: s.BlocksLaterRequests(nil)(c.request), precedesMultiLock: s.PrecedesMultiLock(c.request, "")}
		c.request.MultiLock = true
		_, candidates := s.MultiLockCandidates([]request{c.request})
		got.isMultiLockCandidate = len(candidates) > 0
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// An explicit Shared mode applies to run-once work too, and its permits need no capacity.
func TestMode_ExplicitShared(t *testing.T) {
	spec := v1alpha1.DistLockSpec{Remember: 1}
	claim := &v1alpha1.LockClaim{Spec: v1alpha1.LockClaimSpec{Mode: new(v1alpha1.Shared), Permits: new(int32(2)), Once: "work"}}
	if r := protocol.ClaimRequest(spec, claim); r.Mode != v1alpha1.Shared {
		t.Errorf("the request is %s", r.Mode)
	}
	if protocol.PermitsWithoutCapacity(spec, claim.Spec.Mode, claim.Spec.Permits) {
		t.Error("a client would reject the request")
	}
}

// The requests of a client whose hold expires leave the queue. If they counted as blocking, the controller would not read
// the waiters behind them, and a later request could overtake those.
func TestBlocksLaterRequests_ExpiredClient(t *testing.T) {
	holder := exclusive("a")
	holder.Client = "dead"
	s := play(t, v1alpha1.DistLockSpec{}, step{do: acquire(holder), want: "a=100"}).read()
	blocks := s.BlocksLaterRequests(factsOf("a", protocol.HoldFacts{Unchanged: time.Hour}))
	for client, want := range map[string]bool{"dead": false, "alive": true} {
		r := protocol.Request{Waiter: exclusive("b")}
		r.Client = client
		if got := blocks(r); got != want {
			t.Errorf("a request of the %s client: got %t, want %t", client, got, want)
		}
	}
}
