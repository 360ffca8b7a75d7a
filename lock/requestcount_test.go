package lock_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// Waiting costs one claim, one watch, and an occasional read and renewal.
func TestRequestCount_Waiting(t *testing.T) {
	t.Parallel()
	const lease = 8 // seconds; a grant is renewed immediately if the last read is older than a third of it
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: lease})
		clock := &lock.Clock{}
		p, q := newProgram(t, ns), newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		began := time.Now()
		waiting := acquire(t, q, "ledger")
		q.awaitRequest(t, "WATCH distlocks")
		enqueue(t, l)
		q.awaitRequests(t, "GET distlocks", 6) // one to try, one after the watch began, and then one in a quarter of a lease and more
		waited := time.Since(began)
		fixture.Until(t, "read", func() bool { return q.settled("GET distlocks") }) // if this read shows the hold, a renewal is due immediately
		clock.Stop()                                                                // and else none before the requests are counted
		fixture.Must(t, h.Release(t.Context()))
		next := waiting.hold(t)
		asked := q.taken()
		reads := count(asked, "GET distlocks")
		if others := slices.DeleteFunc(slices.Clone(asked), func(r string) bool { return r == "GET distlocks" }); !slices.Equal(others, []string{"POST lockclaims", "WATCH distlocks", "PATCH lockclaims"}) {
			t.Errorf("it waited with %q", others)
		}
		if most := 3 + int(waited/(lease/4*time.Second)); reads > most {
			t.Errorf("%d reads in %s, with a lease of %d s", reads, waited, lease)
		}
		t.Logf("%d reads in %s, with a lease of %d s", reads, waited, lease)
		fixture.Must(t, next.Release(t.Context()))
		untilNoClaims(t, ns)
		released := q.taken()
		tries := count(released, "PUT distlocks/status") // a slow attempt is repeated after a read
		if tries < 1 || count(released, "DELETE lockclaims") != 1 || count(released, "GET distlocks") >= tries {
			t.Errorf("released with %q", released)
		}
	})
}

// The waiters of one process share their watch and their reads.
func TestRequestCount_WaitersShareWatchAndRead_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	startController(t, ns)
	l := lockIn(t, ns, "ledger", steady)
	p, q := newProgram(t, ns), newProgram(t, ns)
	h, err := p.Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	const n = 30
	all := make([]*acquiring, n)
	for i := range all {
		all[i] = acquire(t, q, "ledger")
	}
	q.awaitRequests(t, "POST lockclaims", n)
	q.awaitRequest(t, "WATCH distlocks")
	fixture.Until(t, "read", func() bool { return q.settled("GET distlocks") && q.settled("POST lockclaims") })
	watches := count(q.taken(), "WATCH distlocks")
	began := time.Now()
	q.awaitRequests(t, "GET distlocks", 4)
	took := time.Since(began)
	asked := q.taken()
	reads := count(asked, "GET distlocks")
	watches += count(asked, "WATCH distlocks")
	t.Logf("%d reads for %d waiters in %s, with a lease of %s", reads, n, took, fixture.SteadyLease)
	if most := 3 + int(took/(fixture.SteadyLease/4)); reads > most { // in a quarter of a lease one at most, and they began at different times
		t.Errorf("%d reads in %s", reads, took)
	}
	var left []*acquiring
	for i, a := range all {
		if i%2 > 0 {
			left = append(left, a)
			continue
		}
		a.cancel()
		a.result(t)
	}
	// A waiter that leaves shortens the stored queue, which is refilled only with another write. Force one.
	fixture.Await(t, admin, l, "left by the canceled waiters", func(l *v1alpha1.DistLock) bool { return int(l.Status.Waiting) == len(left) })
	fixture.Must(t, admin.Status().Patch(t.Context(), l.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(`{"status": {"waiting": 99}}`))))
	fixture.Await(t, admin, l, "waited for by the others", queued(len(left))) // if the stored queue ran empty, the watch would pause
	fixture.Must(t, h.Release(t.Context()))
	eachHolds(t, left)
	if watches += count(q.taken(), "WATCH distlocks"); watches != 1 {
		t.Errorf("%d watches", watches)
	}
	untilNoClaims(t, ns)
}

// countEvents counts the events that a watch receives.
type countEvents struct {
	io.ReadCloser
	mu     *sync.Mutex
	events *[]string
}

// Read implements io.Reader.
func (c countEvents) Read(b []byte) (int, error) {
	n, err := c.ReadCloser.Read(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, kind := range []string{"ADDED", "MODIFIED", "DELETED", "BOOKMARK", "ERROR"} {
		for range bytes.Count(b[:n], []byte(`{"type":"`+kind+`"`)) {
			*c.events = append(*c.events, kind)
		}
	}
	return n, err
}

// A client pauses its watch while it hands the lock over, so it sees only its own grants. All waiters
// fit into the stored queue, so no refill races with the handovers.
func TestRequestCount_OneEventPerWaiter_Slow(t *testing.T) {
	const programs, each = 4, v1alpha1.MaxQueue / 4
	for _, kinds := range eventsOfADrain(t, programs, each) {
		if len(kinds) != each || slices.Contains(kinds, "DELETED") {
			t.Errorf("a client with %d waiters got %q", each, kinds)
		}
	}
}

// eventsOfADrain are the events of a lock that each of some programs gets while the lock goes once
// through all that wait in them.
func eventsOfADrain(t *testing.T, programs, each int) [][]string {
	t.Helper()
	ns := namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
	h, err := newProgram(t, ns).Acquire(t.Context(), "ledger")
	fixture.Must(t, err)
	var mu sync.Mutex
	events := make([][]string, programs)
	waiting := make([]*program, programs)
	for i := range programs {
		waiting[i] = newProgram(t, ns)
		waiting[i].behave(only("WATCH distlocks", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			answer, err := next.RoundTrip(req)
			if err == nil {
				answer.Body = countEvents{answer.Body, &mu, &events[i]}
			}
			return answer, err
		}))
	}
	var all []*acquiring
	for i := range programs * each { // the clients alternate
		p := waiting[i%programs]
		all = append(all, acquire(t, p, "ledger"))
		p.awaitRequests(t, "POST lockclaims", i/programs+1)
	}
	for _, p := range waiting {
		p.awaitRequest(t, "WATCH distlocks")
		fixture.Until(t, "waiting", func() bool { return p.settled("POST lockclaims") && p.settled("GET distlocks") })
	}
	enqueue(t, l)
	fixture.Must(t, h.Release(t.Context()))
	eachHolds(t, all)
	mu.Lock()
	defer mu.Unlock()
	return events
}

// A process with many locks uses two connections.
func TestRequestCount_TwoConnectionsForManyLocks_Slow(t *testing.T) {
	ns := namespace(t)
	const n = 100
	var conns connections
	p, q := newProgram(t, ns, func(c *rest.Config) { c.Dial = conns.dial }), newProgram(t, ns)
	goroutines, memory := runtime.NumGoroutine(), allocated()
	lease := lock.Lease(time.Hour)
	var acquiringAll sync.WaitGroup
	for i := range n {
		lockIn(t, ns, fmt.Sprintf("mine-%d", i), v1alpha1.DistLockSpec{})
		lockIn(t, ns, fmt.Sprintf("theirs-%d", i), v1alpha1.DistLockSpec{})
		acquiringAll.Go(func() {
			if _, err := p.Acquire(t.Context(), fmt.Sprintf("mine-%d", i), lease); err != nil {
				t.Error(err)
			}
			if _, err := q.Acquire(t.Context(), fmt.Sprintf("theirs-%d", i), lease); err != nil {
				t.Error(err)
			}
		})
	}
	acquiringAll.Wait()
	holding, holdingMemory := runtime.NumGoroutine(), allocated()
	all := make([]*acquiring, n)
	for i := range all {
		all[i] = acquire(t, p, fmt.Sprintf("theirs-%d", i), lease)
	}
	p.awaitRequests(t, "POST lockclaims", n)
	p.awaitRequests(t, "GET distlocks", 3*n) // one to acquire, one to try, and one after the watch began
	fixture.Until(t, "settled", func() bool { return p.settled("POST lockclaims") && p.settled("GET distlocks") })
	waiting, waitingMemory := runtime.NumGoroutine(), allocated()
	t.Logf("%d locks held and %d held by another client: %d goroutines and %d KiB more; %d waited for: another %d and %d KiB, the test's own included",
		n, n, holding-goroutines, (holdingMemory-memory)>>10, n, waiting-holding, (waitingMemory-holdingMemory)>>10)
	if open, most := conns.count(); open > 2 || most > 2 {
		t.Errorf("%d connections, and %d at most", open, most)
	}
	if more := waiting - goroutines; more > 10*n {
		t.Errorf("%d goroutines more", more)
	}
	watches := count(p.taken(), "WATCH distlocks")
	if watches > 49 {
		t.Errorf("%d watches", watches)
	}
	// Every waiter is woken, even if it shares a watch.
	startController(t, ns)
	for i := range all {
		fixture.Await(t, admin, &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: fmt.Sprintf("theirs-%d", i)}}, "queued", queued(1))
	}
	fixture.Must(t, q.shutDown(t.Context()))
	for i, a := range all {
		if h := a.hold(t); h.Name() != fmt.Sprintf("theirs-%d", i) {
			t.Errorf("got %s", h.Name())
		}
	}
}

func allocated() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// The lock was written before the API server started, which remembers no watch from then.
func TestRequestCount_NoPollingDuringLongHold_Slow(t *testing.T) {
	ns := controlPlane.Namespace(t)
	l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 12})
	l.Status.Holders, l.Status.FencingToken = []v1alpha1.Hold{stored("job", 0)}, 1
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	lockIn(t, ns, "other", v1alpha1.DistLockSpec{})
	controlPlane.APIServer.Stop()
	fixture.Must(t, controlPlane.APIServer.Start(t.Context()))
	p := newProgram(t, ns)
	waiting := acquire(t, p, "ledger")
	p.awaitRequests(t, "GET distlocks", 7)                       // one to try, one after the watch began, then one in a quarter of the lease and more
	if asked := p.taken(); count(asked, "WATCH distlocks") > 3 { // what has just started may end some
		t.Errorf("it waits with %q", asked)
	}
	waiting.cancel()
	waiting.result(t)
}
