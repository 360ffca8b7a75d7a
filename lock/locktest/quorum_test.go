package locktest_test

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// The holder stores its token in the whole majority, so that the next majority issues a greater one.
func TestQuorum_StoresGreatestToken(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, high *locktest.Server) {
		high.Apply("a", v1alpha1.DistLockSpec{MinFencingToken: 1000})
		low := locktest.New(t, "a")
		lost := locktest.New(t, "a")
		quorum, err := lock.NewQuorum(high.Client(), low.Client(), lost.Client())
		fixture.Must(t, err)
		restore := lost.Outage()
		defer restore()
		h, err := quorum.Acquire(t.Context(), "a")
		fixture.Must(t, err)
		if stored := low.Status("a").FencingToken; h.Token() < 1000 || stored < h.Token() {
			t.Errorf("the holder has the token %d, and a cluster of its majority has %d", h.Token(), stored)
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}

// clusters are the members of a quorum.
type clusters [3]*locktest.Server

func newClusters(t *testing.T, first *locktest.Server) clusters {
	return clusters{first, locktest.New(t, "a"), locktest.New(t, "a")}
}

// member is a client of one of the clusters, and its network.
type member struct {
	*lock.Client
	*wire
}

// connect returns a quorum of new clients.
func (c clusters) connect(t *testing.T, opts ...lock.ClientOption) (_ *lock.Quorum, members [3]member) {
	t.Helper()
	for i, s := range c {
		members[i].Client, members[i].wire = wiredClient(t, s, opts...)
	}
	q, err := lock.NewQuorum(members[0].Client, members[1].Client, members[2].Client)
	fixture.Must(t, err)
	return q, members
}

func (c clusters) request(t *testing.T) *waiter {
	t.Helper()
	q, _ := c.connect(t)
	return startWaiter(t.Context(), q, "a")
}

// A quorum hold acquires the clusters that it has missed or lost, so it survives one outage after another.
func TestQuorum_SuccessiveOutages(t *testing.T) {
	for name, exclude := range map[string]func(*testing.T, clusters) (restore func()){
		"the last cluster is down at first": func(_ *testing.T, c clusters) func() { return c[2].Outage() },
		"the first cluster is held at first": func(t *testing.T, c clusters) func() {
			h := c[0].Hold("a")
			return func() { fixture.Must(t, h.Release(t.Context())) }
		},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c := newClusters(t, s)
			restore := exclude(t, c)
			q, members := c.connect(t)
			members[1].delay(10 * time.Millisecond) // the excluded cluster fails before the majority is complete
			h := startWaiter(t.Context(), q, "a").granted(t)
			for _, i := range []int{1, 0, 2} {
				restore()
				advance(30 * time.Second)
				restore = c[i].Outage()
				advance(30 * time.Second)
			}
			fixture.Must(t, context.Cause(h.Context()))
		})
	}
}

// A quorum holder is told to stop at its next renewal after a revocation in one cluster, or a loss in two.
func TestQuorum_HolderStops(t *testing.T) {
	simulate(t, "revoked", func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		h := c.request(t).granted(t)
		c[2].Revoke("a")
		advance(5 * time.Second)
		wantIs(t, context.Cause(h.Context()), lock.ErrRevoked)
	})
	simulate(t, "lost", func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		h := c.request(t).granted(t)
		c[1].Expire("a")
		c[2].Expire("a")
		advance(5 * time.Second)
		wantIs(t, context.Cause(h.Context()), lock.ErrLost)
	})
}

// One cluster's confirmation is not enough for Check.
func TestQuorum_CheckNeedsMajority(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		q, members := newClusters(t, s).connect(t)
		h := startWaiter(t.Context(), q, "a").granted(t)
		members[1].fail(outages["silent"])
		members[2].fail(outages["silent"])
		wantIs(t, h.Check(within(t, 2*time.Second)), lock.ErrUnavailable)
	})
}

// A quorum does not use a token that only a minority has stored, because the next majority could issue a smaller one.
func TestQuorum_TokenIsNotStoredAtFirst(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		s.Apply("a", v1alpha1.DistLockSpec{MinFencingToken: 1000})
		c[2].Outage()
		q, members := c.connect(t)
		members[1].failInTurn(http.MethodPut, nil, respond(http.StatusInternalServerError, 0))
		h := startWaiter(t.Context(), q, "a").granted(t)
		if stored := c[1].Status("a").FencingToken; h.Token() < 1000 || stored < h.Token() {
			t.Errorf("the holder has the token %d, and a cluster of its majority has %d", h.Token(), stored)
		}
	})
}

// A waiter keeps its position in the first cluster's queue while the lock is not free in the others.
func TestQuorum_WaiterKeepsPosition(t *testing.T) {
	for name, spec := range map[string]v1alpha1.DistLockSpec{"held": {}, "in cooldown": {MinHoldSeconds: 50}} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c := newClusters(t, s)
			for _, cluster := range c {
				cluster.Apply("a", spec)
			}
			h := c.request(t).granted(t)
			first := c.request(t)
			startWaiter(t.Context(), s.Client(), "a")
			advance(10 * time.Second)
			fixture.Must(t, h.Release(t.Context()))
			first.granted(t)
			if !s.Held("a") || len(s.Status("a").Queue) != 1 {
				t.Errorf("the later request has overtaken it: %+v", s.Status("a"))
			}
		})
	}
}

// A waiter outlasts outages, and queues in a cluster that responds.
func TestQuorum_WaiterInOutage(t *testing.T) {
	simulate(t, "all clusters", func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		h := c.request(t).granted(t)
		q, members := c.connect(t)
		request := startWaiter(t.Context(), q, "a")
		for _, m := range members {
			m.fail(outages["refused"])
		}
		advance(30 * time.Second)
		for _, m := range members {
			m.fail(nil)
		}
		fixture.Must(t, h.Release(t.Context()))
		request.granted(t)
	})
	simulate(t, "the cluster in which it waits", func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		h := c.request(t).granted(t)
		first := c.request(t)
		s.Outage()
		advance(30 * time.Second)
		c.request(t)
		fixture.Must(t, h.Release(t.Context()))
		first.granted(t)
	})
	simulate(t, "one is silent, and another one held", func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		h := c[1].Hold("a")
		q, members := c.connect(t)
		members[2].fail(outages["silent"])
		request := startWaiter(t.Context(), q, "a")
		advance(20 * time.Second)
		fixture.Must(t, h.Release(t.Context()))
		request.granted(t)
	})
}

// A quorum request that can never be granted fails.
func TestQuorum_FailsInsteadOfBlocking(t *testing.T) {
	simulate(t, "its caller holds the lock in one cluster", func(t *testing.T, s *locktest.Server) {
		q, members := newClusters(t, s).connect(t)
		members[0].delay(100 * time.Millisecond)
		wantIs(t, startWaiter(s.Hold("a").Context(), q, "a").result(t), lock.ErrNested)
	})
	simulate(t, "its clients are closed", func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		c.request(t).granted(t)
		q, members := c.connect(t)
		request := startWaiter(t.Context(), q, "a")
		for _, m := range slices.Backward(members[:]) {
			fixture.Must(t, m.Close(t.Context()))
		}
		wantIs(t, request.result(t), lock.ErrClosed)
	})
}

// A callback does not start if Close has released its majority since the grant.
func TestQuorum_ClosedBeforeCallback(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		var members [3]member
		var q *lock.Quorum
		q, members = newClusters(t, s).connect(t, lock.OnEvent(func(ctx context.Context, e lock.Event) {
			if e.Kind == lock.EventAcquired {
				_ = members[1].Close(ctx)
				_ = members[2].Close(ctx)
			}
		}))
		err := q.Do(t.Context(), "a", func(context.Context, *lock.QuorumHold) error {
			t.Error("the callback has started")
			return nil
		})
		wantIs(t, err, lock.ErrClosed)
	})
}

// A request that has the first cluster outlasts a brief hold in the others. If it moved to their queue instead, it would make
// the round of the next waiter fail in the same way.
func TestQuorum_BriefHoldInLaterClusters(t *testing.T) {
	simulate(t, "two of three", func(t *testing.T, s *locktest.Server) {
		l := fastWrites.newSale(t, s, "quorum", 2)
		for _, c := range l.holders[1].clients[1:] {
			brief, err := c.Acquire(t.Context(), "a")
			fixture.Must(t, err)
			l.calls.Go(func() {
				advance(200 * time.Millisecond)
				fixture.Must(t, brief.Release(t.Context()))
			})
		}
		served := l.call(0, lock.Wait(saleTimeout))
		l.calls.Wait()
		if !served || l.claims.Load() > 0 {
			t.Errorf("served is %t after %d claims, want true without a claim", served, l.claims.Load())
		}
	})
}

// A round does not retry an earlier cluster. A request that is waiting there goes first, and two rounds that retried each other's
// cluster would both keep a minority until they end.
func TestQuorum_RoundRetriesOnlyLaterClusters(t *testing.T) {
	for name, c := range map[string]struct {
		released   int
		wantServed bool
	}{
		"earlier cluster": {released: 0, wantServed: false},
		"later cluster":   {released: 2, wantServed: true},
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			all := newClusters(t, s)
			others := [3]*lock.Hold{1: all[1].Hold("a"), 2: all[2].Hold("a")}
			request := all.request(t)
			advance(time.Second)
			if waiters := all[1].Status("a").Queue; len(waiters) != 1 {
				t.Fatalf("after its first round, the request is not waiting in the second cluster: %+v", waiters)
			}
			others[0] = all[0].Hold("a")

			fixture.Must(t, others[1].Release(t.Context())) // a round begins, and lasts for at least 200 ms
			advance(75 * time.Millisecond)
			fixture.Must(t, others[c.released].Release(t.Context()))
			advance(100 * time.Millisecond)
			if served := all[c.released].Held("a"); served != c.wantServed {
				t.Errorf("the round has acquired the released cluster: %t, want %t", served, c.wantServed)
			}
			request.granted(t)
		})
	}
}

// timeUntil returns how long it takes until a condition holds, to the millisecond.
func timeUntil(t *testing.T, what string, condition func() bool) time.Duration {
	t.Helper()
	began := time.Now()
	for !condition() {
		if time.Since(began) > time.Minute {
			t.Fatal("timed out waiting until " + what)
		}
		advance(time.Millisecond)
	}
	return time.Since(began)
}

// The length of a failed round and the pause after it are random. Otherwise clients that each have a minority could give it up
// and try again in step, forever.
func TestQuorum_RoundsHaveJitter(t *testing.T) {
	simulate(t, "held in two clusters", func(t *testing.T, s *locktest.Server) {
		c := newClusters(t, s)
		c[1].Hold("a")
		c[2].Hold("a")
		q, _ := c.connect(t)
		var rounds, pauses []time.Duration
		for range 20 { // that many random times agree with a probability below 1e-14
			ctx, cancel := context.WithCancel(t.Context())
			done := background(func() error {
				_, err := q.Acquire(ctx, "a")
				return err
			})
			timeUntil(t, "a round begins", func() bool { return c[0].Held("a") })
			rounds = append(rounds, timeUntil(t, "the round ends", func() bool { return !c[0].Held("a") }))
			pauses = append(pauses, timeUntil(t, "the request queues", func() bool { return len(c[1].Status("a").Queue) > 0 }))
			cancel()
			wantIs(t, <-done, context.Canceled)
			advance(time.Second)
		}
		for name, times := range map[string][]time.Duration{"rounds": rounds, "pauses": pauses} {
			const resolution = 2 * time.Millisecond
			if slices.Max(times)-slices.Min(times) <= resolution {
				t.Errorf("the %s have the same length: %v", name, times)
			}
		}
	})
}

// Other holds in the later clusters make some rounds fail, and those requests then wait in the second cluster. Once those holds
// have ended, they do not draw the queue there.
func TestQuorum_QueueReturnsToFirstCluster(t *testing.T) {
	simulate(t, "overload", func(t *testing.T, s *locktest.Server) {
		const perSecond, otherHold = 100, 1500 * time.Millisecond
		l := fastWrites.newSale(t, s, "quorum", 3)
		var others sync.WaitGroup
		l.arrive(perSecond, saleTimeout)
		for _, c := range l.holders[0].clients[1:] {
			others.Go(func() {
				other, err := c.Acquire(t.Context(), "a")
				fixture.Must(t, err)
				advance(otherHold)
				fixture.Must(t, other.Release(t.Context()))
			})
		}
		l.arrive(perSecond, otherHold+200*time.Millisecond)
		others.Wait()
		l.laterClaims.Store(0)
		l.served.Store(0)
		l.arrive(perSecond, saleTimeout)
		l.calls.Wait()
		if moved, served := l.laterClaims.Load(), l.served.Load(); moved > 10 || served < 20 {
			t.Errorf("%d requests have moved to a later cluster and %d were served, want at most 10 and at least 20", moved, served)
		}
	})
}

// rotatedQuorum returns a quorum that lists the clusters from the given one on.
func rotatedQuorum(t *testing.T, clients []*lock.Client, first int) *lock.Quorum {
	t.Helper()
	q, err := lock.NewQuorum(slices.Concat(clients[first:], clients[:first])...)
	fixture.Must(t, err)
	return q
}

// Clients that each begin with another cluster can each get a minority. All their calls are still served.
func TestQuorum_DifferentOrdersProgress(t *testing.T) {
	simulate(t, "three orders", func(t *testing.T, s *locktest.Server) {
		const callsEach = 20
		l := fastWrites.newSale(t, s, "quorum", 3)
		for i := range l.holders {
			l.holders[i].quorum = rotatedQuorum(t, l.holders[i].clients, i)
		}
		began := time.Now()
		for caller := range 6 {
			l.calls.Go(func() {
				for range callsEach {
					l.call(caller, lock.Wait(2*time.Minute))
				}
			})
		}
		l.calls.Wait()
		t.Logf("%d calls took %s", l.served.Load(), time.Since(began))
		if l.failed.Load() > 0 {
			t.Errorf("%d calls have timed out", l.failed.Load())
		}
	})
}
