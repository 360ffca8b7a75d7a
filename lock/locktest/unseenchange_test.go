package locktest_test

import (
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// At the end of a time slice, another client's waiter precedes the next local caller, however the lock shows it.
func TestLocalTurns_SliceEndsForUnseenWaiter(t *testing.T) {
	for name, hide := range map[string]func(*v1alpha1.DistLockStatus){
		"queued since the last renewal": func(*v1alpha1.DistLockStatus) {},
		"only listed":                   func(status *v1alpha1.DistLockStatus) { status.Waiting = 0 },
		"only counted":                  func(status *v1alpha1.DistLockStatus) { status.Queue = nil },
	} {
		simulate(t, name, func(t *testing.T, s *locktest.Server) {
			c, _ := wiredClient(t, s)
			long := lock.Lease(time.Hour)
			turn := startWaiter(t.Context(), c, "a", inTurns, long).granted(t)
			other := startWaiter(t.Context(), s.Client(), "a")
			startWaiter(t.Context(), c, "a", inTurns, long)
			restart := s.StopController()
			editStatus(t, s, hide)
			released := background(func() error { return turn.Release(t.Context()) })
			advance(100 * time.Millisecond)
			restart()
			fixture.Must(t, <-released)
			other.granted(t)
		})
	}
}

// A waiter with a long lease rarely polls. It replaces a watch that has failed, so that it does not leave its grant unused.
func TestWatch_ReplacedAfterFailure(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		h := s.Hold("a")
		c, w := wiredClient(t, s)
		w.failWatches(watchExpired)
		request := startWaiter(t.Context(), c, "a", lock.Lease(time.Hour))
		w.fail(nil)
		advance(time.Minute)
		fixture.Must(t, h.Release(t.Context()))
		request.granted(t)
	})
}

// A caller without a timeout joins a long queue, although its client always has callers that are about to give up.
func TestLocalTurns_PatientAmongImpatientCallers(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, s *locktest.Server) {
		s.Hold("a")
		other := s.Client()
		const others = 10
		for range others {
			startWaiter(t.Context(), other, "a")
		}
		c := s.Client()
		impatient := lock.Wait(2500 * time.Millisecond)
		startWaiter(t.Context(), c, "a", inTurns, impatient)
		startWaiter(t.Context(), c, "a", inTurns)
		for range 10 {
			startWaiter(t.Context(), c, "a", inTurns, impatient)
		}
		if len(s.Status("a").Queue) != others+1 {
			t.Error("the patient caller is not in the queue")
		}
	})
}
