package integration_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/workload"
)

// jumpingClock is a clock whose wall time has an offset while its monotonic time is correct. Time.Add can't do that,
// because it changes both.
type jumpingClock struct {
	steppedClock
	seconds atomic.Int64
}

// Now implements clock.PassiveClock. It shifts only the wall clock, by editing the first word of the time.Time, which
// stores the seconds above bit 30.
func (c *jumpingClock) Now() time.Time {
	now := c.steppedClock.Now()
	*(*uint64)(unsafe.Pointer(&now)) += uint64(c.seconds.Load()) << 30
	return now
}

// Since implements clock.PassiveClock.
func (c *jumpingClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

// A jump of the test clock's wall time does not affect its monotonic time.
func TestClock_WallJumpKeepsMonotonicTime(t *testing.T) {
	for _, hour := range []int64{3600, -3600} {
		var c jumpingClock
		before := c.Now()
		c.seconds.Add(hour)
		if d := c.Since(before); d < 0 || d > time.Minute {
			t.Errorf("%v passed on the monotonic clock", d)
		}
		if d := c.Now().Round(0).Sub(before.Round(0)) - time.Duration(hour)*time.Second; d < 0 || d > time.Minute {
			t.Errorf("%v off on the wall clock", d)
		}
	}
}

var jumps = map[string]int64{"an hour ahead": 3600, "an hour back": -3600}

// A jump of the controller's wall clock does not change when a lease expires.
func TestLease_IgnoresControllerClockJump_Slow(t *testing.T) {
	t.Parallel()
	for name, hour := range jumps {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			c := &jumpingClock{}
			c.stop()
			startController(t, ns, func(s *settings) { s.clock = c })
			lock := lockIn(t, ns, "service", v1alpha1.DistLockSpec{LockDelaySeconds: 3})
			holder := &holder{ns: ns, lock: "service", lease: fixture.SteadyLeaseSeconds}
			holder.removeHold(t)
			next := untilClaim(t, claimOn(t, ns, "next", "service", nil), v1alpha1.ReasonWaiting)

			c.unfreeze()
			c.seconds.Add(hour)
			holder.renewTimes(t, 10)
			begun := time.Now()
			holder.renewTimes(t, 1) // its last renewal; the controller has seen it when this returns
			c.seconds.Add(hour)
			firstLockVersion(t, lock, inCooldown) // after the expiry
			c.seconds.Add(hour)
			untilClaim(t, next, v1alpha1.ReasonGranted)
			expectExpiredInTime(t, time.Since(begun), expiresAfter(fixture.SteadyLeaseSeconds)+3*time.Second)
		})
	}
}

// A jump of the holder's wall clock does not change when its lease expires.
func TestLease_IgnoresHolderClockJump_Slow(t *testing.T) {
	t.Parallel()
	for name, hour := range jumps {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := namespace(t)
			clk := stoppedClock()
			startController(t, ns, withClock(clk))
			holder := newHolder(t, ns, "service", fixture.SteadyLeaseSeconds)
			next := untilClaim(t, claimOn(t, ns, "next", "service", nil), v1alpha1.ReasonWaiting)
			clk.unfreeze()
			holder.ahead = time.Duration(hour) * time.Second
			holder.renewTimes(t, 10)
			begun := time.Now()
			fixture.Must(t, holder.renew(t.Context())) // its last renewal
			untilClaim(t, next, v1alpha1.ReasonGranted)
			expectExpiredInTime(t, time.Since(begun), expiresAfter(fixture.SteadyLeaseSeconds))
		})
	}
}

// The controller estimates the API server's time from its own clock. A jump of that clock must not end a reservation, or
// date a Job's start in the future, which would keep the Job from finishing.
func TestServerTime_IgnoresControllerClockJump(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := &jumpingClock{}
	startController(t, ns, func(s *settings) { s.clock = c })
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
	reserved := untilClaim(t, claimWith(t, ns, "reserved", v1alpha1.LockClaimSpec{}), v1alpha1.ReasonGranted)
	annotate(t, reserved, v1alpha1.HoldForAnnotation, "30m")
	fixture.Await(t, admin, reserved, "given a grant time", func(c *v1alpha1.LockClaim) bool { return c.Status.GrantTime != nil })

	c.seconds.Add(3600)
	skipped := fixture.Job(ns, "skipped", "ledger")
	skipped.Annotations[v1alpha1.IfHeldAnnotation] = v1alpha1.SkipIfHeld
	fixture.Must(t, admin.Create(t.Context(), skipped))
	skipped = fixture.Await(t, admin, skipped, "ended or resumed", func(j *batchv1.Job) bool { return j.Status.StartTime != nil || !fixture.Suspended(j) })
	if fixture.Token(skipped) != 0 { // a skipped Job is unsuspended too, once it has finished
		t.Fatal("the Job got the lock during the reservation")
	}
	if end := workload.Decision(skipped); end == nil || end.Reason != v1alpha1.ReasonLockHeld {
		t.Fatalf("the Job was not skipped: %+v", skipped.Status)
	}
	if start := skipped.Status.StartTime.Time; start.After(time.Now()) {
		t.Errorf("the Job's start time is %s, which is in the future", start)
	}
}

// A reservation that is granted just after the controller's clock has jumped back still gets its whole time.
func TestServerTime_IgnoresBackwardClockJump(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := &jumpingClock{}
	c.stop() // the measured offset does not become old, however slow the test is
	startController(t, ns, func(s *settings) { s.clock = c })
	lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{Capacity: new(int32(2))})
	halfAnHour := v1alpha1.LockClaimSpec{HoldSeconds: new(int32(1800))}
	before := untilClaim(t, claimWith(t, ns, "before", halfAnHour), v1alpha1.ReasonGranted)

	c.seconds.Add(-3600)
	after := untilClaim(t, claimWith(t, ns, "after", halfAnHour), v1alpha1.ReasonGranted)
	if early := before.Status.EndTime.Sub(after.Status.EndTime.Time); early > time.Minute {
		t.Errorf("the later reservation ends %s before the earlier one", early)
	}
}

// Two clients try the lock on every tick and release it immediately. Their clocks differ by less than minHoldSeconds.
func TestCooldown_SkewedSchedulersRunOnce_Slow(t *testing.T) {
	t.Parallel()
	const minHold = 3
	ns, clk := namespace(t), &steppedClock{}
	startController(t, ns, withClock(clk))
	lockIn(t, ns, "tick", v1alpha1.DistLockSpec{MinHoldSeconds: minHold})
	for tick, order := range [][]string{{"east", "west"}, {"west", "east"}, {"east", "west"}} {
		begun := time.Now()
		clk.stop() // the slow client arrives during the cooldown
		var results []error
		for _, scheduler := range order {
			results = append(results, acquireAndRelease(t, ns, "tick", scheduler))
		}
		clk.unfreeze()
		if results[0] != nil || !errors.Is(results[1], protocol.ErrCooldown) {
			t.Errorf("tick %d: the early one: %v; the late one: %v, want it closed", tick, results[0], results[1])
		}
		untilLock(t, ns, "tick", "open again", func(l *v1alpha1.DistLock) bool { return l.Status.ClosedSeconds == 0 })
		if d := time.Since(begun); d < minHold*time.Second {
			t.Errorf("tick %d: open again after %v", tick, d)
		}
	}
}

// Jobs that end immediately start minHoldSeconds apart.
func TestCooldown_SpacesShortJobs_Slow(t *testing.T) {
	t.Parallel()
	const minHold = 4
	ns, clk := namespace(t), stoppedClock()
	startController(t, ns, withClock(clk))
	lockIn(t, ns, "nightly", v1alpha1.DistLockSpec{MinHoldSeconds: minHold})
	begun := time.Now()
	east, west := jobOn(t, ns, "east", "nightly"), jobOn(t, ns, "west", "nightly")
	setPhase(t, running(t, east), corev1.PodSucceeded)
	untilLock(t, ns, "nightly", "closed", inCooldown)
	clk.unfreeze()
	untilStarted(t, ns, west.Name)
	if d := time.Since(begun); d < minHold*time.Second {
		t.Errorf("both started within %v", d)
	}
}

// acquireAndRelease acquires and releases a lock, which must be free.
func acquireAndRelease(t *testing.T, ns, lock, owner string) error {
	t.Helper()
	h := &holder{ns: ns, lock: lock, owner: owner}
	err := h.write(t.Context(), func(s protocol.State) (protocol.State, error) {
		next, err := s.Acquire(protocol.NewWaiter(s.Spec, owner, nil, nil, new(int32(15)), nil), time.Now())
		h.token = next.Status.FencingToken
		return next, err
	})
	if err != nil {
		return err
	}
	return h.write(t.Context(), func(s protocol.State) (protocol.State, error) {
		return s.Release(owner, h.token, 0, time.Now()) // it has lasted no time, however slow this machine is
	})
}

// A Job that is skipped as already done completes even if the controller's clock is ahead of the API server's.
func TestRunOnce_AlreadyDoneWithSkewedClock(t *testing.T) {
	t.Parallel()
	ns := namespace(t)
	c := &jumpingClock{}
	c.seconds.Store(3600)
	startController(t, ns, func(s *settings) { s.clock = c })
	lockIn(t, ns, "migrations", v1alpha1.DistLockSpec{Remember: 10})
	once := withRequest(v1alpha1.OnceAnnotation, "schema-42")
	setPhase(t, podOf(t, jobOn(t, ns, "first", "migrations", once)), corev1.PodSucceeded)
	untilJob(t, ns, jobOn(t, ns, "second", "migrations", once).Name, "complete", fixture.Complete)
}

// A revoked Job's position is on the API server's clock, although the controller's clock has jumped.
func TestRequeue_IgnoresControllerClockJump(t *testing.T) {
	t.Parallel()
	for _, seconds := range []int64{-3600, 3600} {
		ns := namespace(t)
		c := &jumpingClock{}
		startController(t, ns, func(s *settings) { s.clock = c })
		l := lockIn(t, ns, "ledger", v1alpha1.DistLockSpec{})
		job := jobOn(t, ns, "revoked", "ledger")
		podOf(t, job)

		c.seconds.Add(seconds)
		revocation := []byte(`[{"op": "add", "path": "/status/holders/0/revokeTime", "value": "2020-01-01T00:00:00.000000Z"}]`)
		fixture.Must(t, admin.Status().Patch(t.Context(), l, client.RawPatch(types.JSONPatchType, revocation)))
		job = untilJob(t, ns, job.Name, "requeued", func(j *batchv1.Job) bool { return j.Annotations[v1alpha1.QueuedAtAnnotation] != "" })
		queuedAt, err := time.Parse(time.RFC3339, job.Annotations[v1alpha1.QueuedAtAnnotation])
		fixture.Must(t, err)
		if off := time.Since(queuedAt); off.Abs() > 10*time.Minute {
			t.Errorf("after a jump by %d seconds, queued-at is off by %s", seconds, off)
		}
	}
}
