package lock_test

import (
	"context"
	"fmt"
	"net/http"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
)

// wantLost waits for a clock check to end a hold. Clocks are checked every 3 seconds for a one-minute lease, and
// several times a second for a 15-second lease.
func wantLost(t *testing.T, h *lock.Hold, within time.Duration) {
	t.Helper()
	select {
	case <-h.Context().Done():
		wantIs(t, context.Cause(h.Context()), lock.ErrLost)
	case <-time.After(within):
		t.Errorf("the hold continues after %s, with %s left", within, h.Left())
	}
}

// A holder uses whichever clock shows more elapsed time.
func TestClock_UsesGreaterOfWallAndMonotonicTime(t *testing.T) {
	t.Parallel()
	for name, jump := range map[string]struct{ mono, wall time.Duration }{
		"the machine was suspended":   {0, 14 * time.Second},
		"the wall clock was set":      {0, time.Hour},
		"the wall clock was set back": {14 * time.Second, -time.Hour},
		"both clocks advance":         {14 * time.Second, 14 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			onVirtualTime(t, func(t *testing.T, ns string) {
				lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 15})
				clock := &lock.Clock{}
				p := newProgramWith(t, ns, clock)
				h, err := p.Acquire(t.Context(), "ledger")
				fixture.Must(t, err)
				p.behave(unreachable)
				clock.Jump(jump.mono, jump.wall)
				if left := h.Left(); left > 0 {
					t.Errorf("it has %s left", left)
				}
				if valid := time.Until(h.ValidUntil()); valid > 0 {
					t.Errorf("it is valid for another %s", valid)
				}
				wantLost(t, h, 5*time.Second)
				p.behave(nil)
				wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
			})
		})
	}
}

// Based on the margin of a one-hour lease alone, the next clock check would be in three minutes.
func TestClock_MachineSuspended(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		clock.Jump(21*time.Minute, 21*time.Minute) // a renewal is due, and so it has looked
		fixture.Until(t, "renewed", func() bool { return h.Left() > 50*time.Minute })
		clock.Jump(0, 2*time.Hour)
		wantLost(t, h, 10*time.Second)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	})
}

// No request is sent for a hold that has expired by the client's clocks.
func TestClock_CheckReadsClocksFirst(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3600}) // nothing else looks for minutes
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		// The response confirms the hold, but arrives after the lease has expired.
		p.once("GET distlocks", func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			answer, err := next.RoundTrip(req)
			clock.Jump(0, time.Hour)
			return answer, err
		})
		wantIs(t, h.Check(t.Context()), lock.ErrLost)
		wantIs(t, context.Cause(h.Context()), lock.ErrLost)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
		h, err = p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		clock.Jump(0, time.Hour)
		p.taken()
		wantIs(t, h.Check(t.Context()), lock.ErrLost)
		if asked := p.taken(); len(asked) > 0 {
			t.Errorf("unexpected requests %q", asked)
		}
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
		// Do reports the loss although f did not look for it.
		err = p.Do(t.Context(), "ledger", func(context.Context, *lock.Hold) error { clock.Jump(0, time.Hour); return nil })
		wantIs(t, err, lock.ErrLost)
	})
}

// Setting the wall clock back does not extend a lease.
func TestClock_SetBackDoesNotExtendLease(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		clock.Jump(0, -time.Hour)
		if left := h.Left(); left > 54*time.Second || left < 30*time.Second {
			t.Errorf("it has %s left", left)
		}
		if h.Context().Err() != nil {
			t.Error("it ended for a clock that was set back")
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}

// The machine is suspended during a renewal that gets no response, so only the wall clock shows the expiry.
func TestClock_ReadDuringRenewal(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		p.taken()
		p.behave(unreachable)
		clock.Jump(21*time.Second, 21*time.Second)
		p.awaitRequest(t, "PUT distlocks/status")
		if h.Context().Err() != nil {
			t.Fatal("lost too early")
		}
		clock.Jump(0, time.Hour)
		wantLost(t, h, 9*time.Second) // the renewal would be given up after 12
		p.behave(nil)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	})
}

// What a holder does not know of does not count, though it was stored.
func TestLease_CountsFromLastSuccessfulSend(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 60})
		clock := &lock.Clock{}
		p := newProgramWith(t, ns, clock)
		h, err := p.Acquire(t.Context(), "ledger")
		fixture.Must(t, err)
		granted := read(t, l).Status.Holders[0].RenewTime
		p.taken()
		// The response to the first renewal arrives after ten seconds.
		p.behave(func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
			answer, err := next.RoundTrip(req)
			if req.Method == http.MethodPut {
				p.behave(nil)
				clock.Jump(10*time.Second, 10*time.Second)
			}
			return answer, err
		})
		clock.Jump(21*time.Second, 21*time.Second)
		renewed := fixture.Await(t, admin, l, "renewed", func(l *v1alpha1.DistLock) bool { return l.Status.Holders[0].RenewTime.After(granted.Time) })
		p.awaitRequest(t, "PUT distlocks/status")
		fixture.Until(t, "counted again", func() bool { return h.Left() > 40*time.Second }) // there were 33
		if left := h.Left(); left > 44*time.Second {
			t.Errorf("%s is left, counted from the response", left)
		}
		// From now on, every renewal is stored, but its response is lost.
		p.behave(lost("PUT distlocks/status", true))
		clock.Jump(11*time.Second, 11*time.Second)
		fixture.Await(t, admin, l, "renewed unknown to its holder", func(l *v1alpha1.DistLock) bool {
			return l.Status.Holders[0].RenewTime.After(renewed.Status.Holders[0].RenewTime.Time)
		})
		if left := h.Left(); left > 33*time.Second {
			t.Errorf("it has %s left, counted from a renewal that it knows nothing of", left)
		}
		clock.Jump(34*time.Second, 34*time.Second)
		wantLost(t, h, 9*time.Second)
		p.behave(nil)
		wantIs(t, h.Release(t.Context()), lock.ErrNotHeld)
	})
}

// renews has a third of a lease of 15 seconds pass for a holder, and waits until it has renewed, or lost the lock.
func renews(t *testing.T, h *lock.Hold, clock *lock.Clock) {
	t.Helper()
	clock.Jump(5*time.Second, 5*time.Second)
	fixture.Until(t, "renewed", func() bool { return h.Context().Err() != nil || h.Left() > 10*time.Second })
}

// stored is an Exclusive hold with token 1 as another wrote it, whose clock is an hour
// late. Without a lease it is bound.
func stored(owner string, leaseSeconds int32) v1alpha1.Hold {
	late := metav1.NewMicroTime(time.Now().Add(-time.Hour))
	h := v1alpha1.Hold{Owner: owner, Mode: v1alpha1.Exclusive, Permits: 1, FencingToken: 1, AcquireTime: late, RenewTime: late}
	if leaseSeconds > 0 {
		h.LeaseDurationSeconds = &leaseSeconds
	}
	return h
}

// An observer measures the lease on its monotonic clock and adds the margin.
func TestLease_ObserverAddsMargin(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		l.Status.Holders = []v1alpha1.Hold{stored("someone", 60)}
		l.Status.FencingToken = 1
		fixture.Must(t, admin.Status().Update(t.Context(), l))
		clock := &lock.Clock{}
		clock.Stop() // it advances only by jumps
		p := newProgramWith(t, ns, clock)
		stillHeld := func(when string) {
			t.Helper()
			if h, err := p.TryAcquire(t.Context(), "ledger"); err == nil {
				t.Fatalf("%s: expired, and granted with token %d", when, h.Token())
			}
		}
		stillHeld("at first sight, an hour after the time that another clock wrote")
		clock.Jump(0, time.Hour)
		stillHeld("when the wall clock was set an hour on")
		clock.Jump(60*time.Second, 60*time.Second)
		stillHeld("a lease after it was seen, and no margin")
		l = read(t, l)
		l.Status.Holders[0].RenewTime.Time = l.Status.Holders[0].RenewTime.Add(time.Microsecond)
		fixture.Must(t, admin.Status().Update(t.Context(), l))
		clock.Jump(60*time.Second, 60*time.Second)
		stillHeld("renewed by a microsecond, and seen so for the first time")
		clock.Jump(65*time.Second, 65*time.Second)
		stillHeld("a lease and most of a margin after it was seen renewed")
		clock.Jump(time.Second, 0)
		h, err := p.TryAcquire(t.Context(), "ledger")
		fixture.Must(t, err)
		if h.Token() <= 1 {
			t.Errorf("token %d", h.Token())
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}

// A killed holder's lock is free after its lease has expired.
func TestLease_HolderKilled_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
	a := startProgram(t, ns, controlPlane.Kubeconfig(), &register{})
	token := a.token()
	a.signal(syscall.SIGKILL)
	killed := time.Now()
	next := acquire(t, newProgram(t, ns), "ledger").result(t) // it has to see the hold for a lease
	fixture.Must(t, next.err)
	t.Logf("killed with a lease of 3s, the next one was in after %s", next.at.Sub(killed))
	if next.Token() <= token {
		t.Errorf("token %d after %d", next.Token(), token)
	}
	if took := next.at.Sub(killed); took < 3*time.Second || took > 15*time.Second {
		t.Errorf("the next one was in after %s", took)
	}
}

// A holder that is stopped past its lease cannot write after the next holder.
func TestLease_HolderStoppedPastExpiry_Slow(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{LeaseDurationSeconds: 3})
	var resource register
	a := startProgram(t, ns, controlPlane.Kubeconfig(), &resource)
	token := a.token()
	a.tell("write!")
	a.says("200")
	a.signal(syscall.SIGSTOP)
	q := newProgram(t, ns)
	next, err := q.Acquire(t.Context(), "ledger", lock.Lease(fixture.SteadyLease))
	fixture.Must(t, err)
	fixture.Must(t, resource.write(next.Token()))
	a.tell("write") // the step that it was about to take
	a.signal(syscall.SIGCONT)
	if said := a.says("2", "409", "stopped"); said != "stopped" && said != "409" {
		t.Errorf("it could write concurrently with the next holder: %s", said)
	}
	a.says("ended DistLock ledger: the hold was lost")
	a.tell("write")
	a.says("stopped")
	a.tell("write!")
	a.says("409")
	if len(resource.written) != 2 || resource.written[0] != token || resource.written[1] != next.Token() {
		t.Errorf("written with %d, the holders had %d and %d", resource.written, token, next.Token())
	}
	fixture.Must(t, next.Check(t.Context()))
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

// 60 programs with a lease of 15 seconds would renew one lock twelve times a second, and keep
// each other from it.
func TestLease_LongerWithManySharedHolds(t *testing.T) {
	t.Parallel()
	onVirtualTime(t, func(t *testing.T, ns string) {
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		l.Status.FencingToken = 1
		for i := range 60 {
			h := stored(fmt.Sprint("other-", i), 3600)
			h.Mode = v1alpha1.Shared
			l.Status.Holders = append(l.Status.Holders, h)
		}
		fixture.Must(t, admin.Status().Update(t.Context(), l))
		h, err := newProgram(t, ns).Acquire(t.Context(), "ledger", lock.Shared())
		fixture.Must(t, err)
		if got := read(t, l).Status.Holders[60]; got.Owner != h.Owner() || *got.LeaseDurationSeconds != 90 {
			t.Errorf("%s has %d seconds, want 90 for %s", got.Owner, *got.LeaseDurationSeconds, h.Owner())
		}
		fixture.Must(t, h.Release(t.Context()))
	})
}
