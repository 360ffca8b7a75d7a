package lock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// register is a resource that rejects a token below the highest one that it has seen.
type register struct {
	mu      sync.Mutex
	highest int64
	written []int64
}

var errStaleToken = errors.New("stale token")

func (r *register) write(token int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if token < r.highest {
		return errStaleToken
	}
	r.highest = token
	r.written = append(r.written, token)
	return nil
}

// The controller is down, so the waiter relies on its own observation.
func TestLease_PartitionedHolderStopsFirst(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
		p, q := newProgram(t, ns), newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		stopped := make(chan time.Time, 1)
		context.AfterFunc(h.Context(), func() { stopped <- time.Now() })
		waiting := acquire(t, q, "ledger", lock.Lease(6*time.Second))
		q.awaitRequest(t, "WATCH distlocks")
		p.behave(unreachable)
		cut := time.Now()
		next := waiting.result(t)
		fixture.Must(t, next.err)
		select {
		case at := <-stopped:
			t.Logf("the partitioned holder stopped after %s, and the next one started after %s", at.Sub(cut), next.at.Sub(cut))
			if at.Sub(cut) > 3*time.Second {
				t.Errorf("it stopped %s after the partition, with a lease of 3s", at.Sub(cut))
			}
		default:
			t.Error("the next holder has started, but the partitioned one has not stopped")
		}
		wantIs(t, context.Cause(h.Context()), lock.ErrLost)
		if next.Token() <= h.Token() {
			t.Errorf("token %d after %d", next.Token(), h.Token())
		}
		// The lease and margin, as seen by reads a third of a lease apart, twice.
		if took := next.at.Sub(cut); took > 8*time.Second {
			t.Errorf("the next one was in after %s", took)
		}
		p.behave(nil)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
		fixture.Must(t, next.Check(t.Context()))
	})
}

// The resource rejects the late write of a callback that ignores its context.
func TestToken_RejectsCallbackThatIgnoresContext(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
		p, q := newProgram(t, ns), newProgram(t, ns)
		var resource register
		err := p.Do(t.Context(), "ledger", func(ctx context.Context, h *lock.Hold) error {
			fixture.Must(t, resource.write(h.Token()))
			p.behave(unreachable)
			next, err := q.Acquire(t.Context(), "ledger") //nolint:contextcheck // another program does
			fixture.Must(t, err)
			fixture.Must(t, resource.write(next.Token()))
			p.behave(nil)
			if ctx.Err() == nil {
				t.Error("the context is still active during the next hold")
			}
			return resource.write(h.Token())
		})
		if !errors.Is(err, errStaleToken) || !errors.Is(err, lock.ErrLost) || len(resource.written) != 2 {
			t.Errorf("got %v, written with %d", err, resource.written)
		}
	})
}

// All of the process's requests hang, except for renewals.
func TestRenewal_NotDelayedByOtherRequests(t *testing.T) {
	t.Parallel()
	for name, ask := range map[string]func(context.Context, *program, *lock.Hold, int){
		"other locks": func(ctx context.Context, p *program, _ *lock.Hold, i int) {
			_, _ = p.TryAcquire(ctx, fmt.Sprintf("other-%d", i))
		},
		"checks": func(ctx context.Context, _ *program, h *lock.Hold, _ int) { _ = h.Check(ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			renewsWhileAsking(t, ask)
		})
	}
}

func renewsWhileAsking(t *testing.T, ask func(context.Context, *program, *lock.Hold, int)) {
	t.Helper()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		p.behave(func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			if req.Method == http.MethodPut {
				return next.RoundTrip(req)
			}
			return unreachable(next, req)
		})
		ctx, cancel := context.WithCancel(t.Context())
		var asking sync.WaitGroup
		for i := range 200 {
			asking.Go(func() { ask(ctx, p, h, i) })
		}
		for range 4 {
			renews(t, h, clock)
		}
		if h.Context().Err() != nil {
			t.Errorf("it ended: %v", context.Cause(h.Context()))
		}
		cancel()
		asking.Wait()
	})
}

// A late release does not affect another holder.
func TestRelease_LateDoesNotAffectNextHolder(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p, q := newProgram(t, ns), newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		_, err = q.TryAcquire(t.Context(), "ledger")
		wantHeldBy(t, err, h)
		clock.Jump(66*time.Second, 0)
		next, err := q.TryAcquire(t.Context(), "ledger")
		fixture.Must(t, err)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
		now := read(t, l)
		if len(now.Status.Holders) != 1 || now.Status.Holders[0].Owner != next.Owner() || now.Status.Holders[0].FencingToken != next.Token() {
			t.Errorf("got %+v", now.Status)
		}
		fixture.Must(t, next.Check(t.Context()))
	})
}

// The first write wins, and the other side gets a conflict.
func TestRenewal_RacesExpiry(t *testing.T) {
	t.Parallel()
	for _, wins := range []string{"renewal", "expiry"} {
		t.Run("the "+wins+" wins", func(t *testing.T) {
			onVirtualTime(t, func(t *testing.T, ns string) {
				l := lockIn(t, ns, wins, v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
				holders, expirers := &lock.Clock{}, &lock.Clock{}
				p, q := newProgramWith(t, ns, holders), newProgramWith(t, ns, expirers)
				h, err := p.Acquire(t.Context(), wins)
				fixture.Must(t, err)
				_, err = q.TryAcquire(t.Context(), wins)
				wantHeldBy(t, err, h)
				p.taken()
				q.taken()

				heldUp, letGo := held()
				map[string]*program{"renewal": q, "expiry": p}[wins].behave(only("PUT distlocks/status", heldUp))
				holders.Jump(21*time.Second, 21*time.Second)
				expirers.Jump(66*time.Second, 66*time.Second)
				tried := make(chan acquired, 1)
				try := func() {
					h, err := q.TryAcquire(t.Context(), wins)
					tried <- acquired{h, err, time.Now()}
				}
				if wins == "renewal" {
					go try()
					q.awaitRequest(t, "PUT distlocks/status") // and blocked
					first := read(t, l).Status.Holders[0].RenewTime
					fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool { return l.Status.Holders[0].RenewTime.After(first.Time) })
					letGo()
					got := <-tried
					wantHeldBy(t, got.err, h)
					fixture.Must(t, h.Check(t.Context()))
					return
				}
				p.awaitRequest(t, "PUT distlocks/status") // and blocked
				go try()
				got := <-tried
				fixture.Must(t, got.err)
				letGo()
				<-h.Lost()
				wantIs(t, context.Cause(h.Context()), lock.ErrLost)
				wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
				fixture.Must(t, got.Check(t.Context()))
			})
		})
	}
}

// One failed renewal does not end the hold.
func TestRenewal_SingleError(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		for name, fails := range map[string]handler{
			"429": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
				return answered(req, http.StatusTooManyRequests, http.Header{"Retry-After": []string{"1"}}), nil
			},
			"429 for long": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
				return answered(req, http.StatusTooManyRequests, http.Header{"Retry-After": []string{"30"}}), nil
			},
			"500": refuses,
			"503": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
				return answered(req, http.StatusServiceUnavailable, nil), nil
			},
			"no response":        unreachable,
			"no connection":      cut(false),
			"no response, later": cut(true),
			"401": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
				return answered(req, 401, nil), nil
			},
			"403": func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
				return answered(req, 403, nil), nil
			},
		} {
			before := read(t, l).Status.Holders[0].RenewTime
			var once sync.Once
			failed := make(chan struct{})
			p.behave(func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
				f := next.RoundTrip
				if req.Method == http.MethodPut {
					once.Do(func() {
						f = func(req *http.Request) (*http.Response, error) { return fails(next, req) }
						close(failed)
					})
				}
				return f(req)
			})
			clock.Jump(5*time.Second, 5*time.Second)
			<-failed
			fixture.Await(t, admin, l, "renewed after "+name, func(l *v1alpha1.DistLock) bool { return l.Status.Holders[0].RenewTime.After(before.Time) })
			fixture.Until(t, "counted again after "+name, func() bool { return h.Context().Err() != nil || h.Left() > 10*time.Second })
			if h.Context().Err() != nil {
				t.Fatalf("%s: %v", name, context.Cause(h.Context()))
			}
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}

// Every renewal changes the hold, regardless of the holder's clock.
func TestRenewal_AlwaysChangesHold(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock, other := &lock.Clock{}, &lock.Clock{}
		p, q := newProgramWith(t, ns, clock), newProgramWith(t, ns, other)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		first := read(t, l)
		_, err = q.TryAcquire(t.Context(), "ledger")
		wantHeldBy(t, err, h)
		clock.Jump(21*time.Second, -time.Hour)
		renewed := fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool { return l.ResourceVersion != first.ResourceVersion })
		before, after := first.Status.Holders[0].RenewTime, renewed.Status.Holders[0].RenewTime
		if after.Sub(before.Time) != time.Microsecond {
			t.Errorf("renewed at %s, and before at %s", after, before)
		}
		other.Jump(59*time.Second, 0)
		_, err = q.TryAcquire(t.Context(), "ledger") // it sees the renewal
		wantHeldBy(t, err, h)
		other.Jump(59*time.Second, 0)
		_, err = q.TryAcquire(t.Context(), "ledger")
		wantHeldBy(t, err, h)
	})
}

// Each response takes more than a quarter of the lease. Renewals must neither time out earlier nor be sent
// sequentially, or they would never succeed.
func TestRenewal_SlowAPIServer(t *testing.T) {
	t.Parallel()
	for name, when := range map[string]struct{ before, after time.Duration }{
		"until it begins": {before: 4 * time.Second},
		"to answer":       {after: 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onVirtualTime(t, func(t *testing.T, ns string) {
				p := newProgram(t, ns)
				var last *v1alpha1.DistLock
				holds := make([]*lock.Hold, 10)
				for i := range holds {
					last = lockIn(t, ns, fmt.Sprintf("ledger-%d", i), v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
					var err error
					holds[i], err = p.Acquire(t.Context(), last.Name)
					fixture.Must(t, err)
				}
				p.behave(slow(when.before, when.after))
				for i := range 5 {
					before := read(t, last).Status.Holders[0].RenewTime
					fixture.Await(t, admin, last, fmt.Sprintf("renewed %d times", i+1), func(l *v1alpha1.DistLock) bool {
						return holds[9].Context().Err() != nil || l.Status.Holders[0].RenewTime.After(before.Time)
					})
				}
				for _, h := range holds {
					fixture.Must(t, context.Cause(h.Context()))
				}
				_ = holds[9].Release(t.Context()) // it may take longer than it waits for
				fixture.Await(t, admin, last, "free", free)
			})
		})
	}
}

// One attempt gets no response, and the next ones fail immediately.
func TestRenewal_ErrorsWhileAwaitingResponse(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
		p := newProgram(t, ns)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		before := read(t, l).Status.Holders[0].RenewTime
		var tries atomic.Int32
		p.behave(only("PUT distlocks/status", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			switch tries.Add(1) {
			case 1:
				return unreachable(next, req)
			case 2, 3:
				return refuses(next, req)
			}
			return next.RoundTrip(req)
		}))
		fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool {
			return h.Context().Err() != nil || l.Status.Holders[0].RenewTime.After(before.Time)
		})
		fixture.Must(t, context.Cause(h.Context()))
	})
}
