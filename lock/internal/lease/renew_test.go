package lease

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// A healthy lease costs one write for each third of its duration, and nothing else.
func TestRenewal_Interval(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.runUntil(4 * renewalEvery)
		r.wantWrites(renewalEvery, 2*renewalEvery, 3*renewalEvery, 4*renewalEvery)
		r.wantError(l.Hold.Err(), nil)
		if reads := r.times(http.MethodGet); len(reads)+len(r.reports()) > 0 {
			r.t.Errorf("read at %v, and reported %v", reads, r.reports())
		}
	})
}

// A lease counts from when its renewal was sent, because others can see the renewal before the holder does.
func TestRenewal_CountsFromRequest(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(slow(2 * time.Second))
		r.runUntil(renewalEvery + 2*time.Second)
		r.wantWrites(renewalEvery)
		r.use(silent)
		at, cause := r.awaitEnd(l)
		r.wantBetween("the end", at, renewalEvery+workTime, renewalEvery+workTime)
		r.wantError(cause, lockerr.ErrLost)
	})
}

// The response to an earlier attempt does not shorten the lease that a later one has stored.
func TestRenewal_ResponsesOutOfOrder(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.runFor(time.Second)
		earlier := r.now()
		r.runFor(time.Second)
		later := r.now()
		l.recordRenewal(later, false)
		l.recordRenewal(earlier, false)
		if l.RenewedAt() != later {
			r.t.Errorf("the lease began at %v, want %v", l.RenewedAt(), later)
		}
	})
}

// Without a renewal, the holder stops before its lease ends. The cause blames conflicts only if they lasted until then.
func TestRenewal_Expiry(t *testing.T) {
	type outage struct {
		first, then      network
		blamesOtherWrite bool
	}
	eachCase(t, map[string]outage{
		"unavailable":            {first: unavailable, then: unavailable},
		"forbidden":              {first: forbidden, then: forbidden},
		"silent":                 {first: silent, then: silent},
		"conflicts":              {first: conflicting, then: conflicting, blamesOtherWrite: true},
		"conflicts, then outage": {first: conflicting, then: unavailable},
	}, func(r *rig, c outage) {
		l := r.hold()
		r.use(c.first)
		r.runUntil(workTime - 4500*time.Millisecond)
		r.use(c.then)
		at, cause := r.awaitEnd(l)
		r.wantBetween("the end", at, workTime, workTime)
		r.wantError(cause, lockerr.ErrLost)
		if errors.Is(cause, errKeptConflicting) != c.blamesOtherWrite {
			r.t.Errorf("the cause is %v", cause)
		}
	})
}

// A failure after the last conflict shows that conflicts are not the cause.
func TestWhyExpired_FailureAfterConflict(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(writesInTurn(conflicting, unavailable))
		r.wantError(l.renew(r.t.Context(), nil), lockerr.ErrUnavailable)
		if err := l.WhyExpired(); errors.Is(err, errKeptConflicting) {
			r.t.Errorf("the cause is %v", err)
		}
	})
}

// Another request can find the lock deleted before a renewal's response arrives. That proves nothing about a binding.
func TestRenewal_LockDeletedMeanwhile(t *testing.T) {
	withRig(t, func(r *rig) {
		l, s := r.holdWithSession()
		r.use(forbidden)
		r.runUntil(renewalEvery)
		l.View.ObserveMissing(l.View.Version())
		l.recordRenewal(r.now(), false)
		r.wantMembers(s, 1)
	})
}

// An attempt that was aborted, or that has left the lock to another renewal, does not erase a conflict.
func TestWhyExpired_AttemptWithoutResponse(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(conflicting)
		r.runUntil(renewalEvery)
		aborted, cancel := context.WithCancel(r.t.Context())
		cancel()
		l.recordAttempt(aborted, aborted.Err())
		l.recordAttempt(r.t.Context(), errRenewalAhead)
		r.wantError(l.WhyExpired(), errKeptConflicting)
	})
}

// The next renewal ends a hold that the lock no longer has. That is no failed renewal.
func TestRenewal_FindsLoss(t *testing.T) {
	type loss struct {
		arrange func(*rig)
		want    error
	}
	eachCase(t, map[string]loss{
		"revoked":      {arrange: func(r *rig) { r.changeHolds(revoke) }, want: lockerr.ErrRevoked},
		"removed":      {arrange: func(r *rig) { r.changeHolds(remove) }, want: lockerr.ErrLost},
		"lock deleted": {arrange: func(r *rig) { r.use(notFound) }, want: lockerr.ErrLost},
	}, func(r *rig, c loss) {
		l := r.hold()
		c.arrange(r)
		at, cause := r.awaitEnd(l)
		r.wantBetween("the end", at, renewalEvery, renewalEvery+100*time.Millisecond)
		r.wantError(cause, c.want)
		r.runFor(moment)
		if len(r.reports()) > 0 {
			r.t.Errorf("reported %v", r.reports())
		}
	})
}

// A holder notices within a second that its machine was suspended, even while a renewal is in flight.
func TestRenewal_SuspendedMachine(t *testing.T) {
	eachCase(t, map[string]time.Duration{"idle": time.Second, "renewing": renewalEvery}, func(r *rig, at time.Duration) {
		l := r.hold()
		r.use(silent)
		r.runUntil(at)
		r.suspend(time.Hour)
		ended, cause := r.awaitEnd(l)
		r.wantBetween("the end", ended, at, at+time.Second)
		r.wantError(cause, lockerr.ErrLost)
	})
}

// Each failure is reported. The delay between the attempts doubles, shrinks as the lease runs out, and starts over after
// a success.
func TestRenewal_Backoff(t *testing.T) {
	const first = leaseTime / 30
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(writesInTurn(unavailable, unavailable, unavailable, unavailable, healthy, unavailable)) //nolint:gocritic // one for each write
		r.runUntil(20 * time.Second)
		r.wantError(l.Hold.Err(), nil)
		at := r.writes()
		r.wantBetween("the first delay", at[1]-at[0], first, first*6/5)
		r.wantBetween("the second delay", at[2]-at[1], 2*first, 2*first*6/5)
		r.wantBetween("the fourth delay", at[4]-at[3], first, (workTime-at[3])/3)
		r.wantBetween("the interval after the success", at[5]-at[4], renewalEvery, renewalEvery)
		r.wantBetween("the delay after the next failure", at[6]-at[5], first, first*6/5)
		if len(r.reports()) != 5 {
			r.t.Errorf("reported %v, want five failures", r.reports())
		}
		r.wantError(r.reports()[0], lockerr.ErrUnavailable)
	})
}

// Retry-After delays the next attempt, unless the lease would run out.
func TestRenewal_RetryAfter(t *testing.T) {
	type throttling struct {
		seconds int
		retry   time.Duration
	}
	eachCase(t, map[string]throttling{
		"short": {seconds: 2, retry: renewalEvery + 2*time.Second},
		"long":  {seconds: 60, retry: workTime - protocol.Margin(leaseTime)},
	}, func(r *rig, c throttling) {
		r.hold()
		r.use(writesInTurn(throttled(c.seconds)))
		r.runUntil(c.retry)
		r.wantWrites(renewalEvery, c.retry)
	})
}

// A renewal that a release has aborted is no failure.
func TestRenewal_AbortedByRelease(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(writesInTurn(silent))
		r.runUntil(renewalEvery)
		r.must(l.Hold.Release(r.t.Context()))
		r.wantBetween("the release", r.elapsed(), renewalEvery, renewalEvery+moment)
		r.runFor(leaseTime)
		if len(r.reports()) > 0 || len(r.writes()) != 2 {
			r.t.Errorf("reported %v, and wrote at %v", r.reports(), r.writes())
		}
	})
}

// A Shared renewal leaves the lock to one that has been due longer, for one renewalSpacing.
func TestRenewal_SharedWaitsForItsTurn(t *testing.T) {
	withRig(t, func(r *rig) {
		r.grant("earlier", v1alpha1.Shared)
		r.runFor(time.Second)
		r.start(r.grant("owner", v1alpha1.Shared))
		due := time.Second + renewalEvery
		r.runUntil(due + time.Second)
		r.wantBetween("the renewal", r.writes()[0], due+renewalSpacing, due+renewalSpacing+leaseTime/500)
		if len(r.reports()) > 0 {
			r.t.Errorf("reported %v", r.reports())
		}
	})
}

// A revoked Shared holder does not wait for its turn to stop.
func TestRenewal_SharedFindsRevocationAtOnce(t *testing.T) {
	withRig(t, func(r *rig) {
		r.grant("earlier", v1alpha1.Shared)
		r.runFor(time.Second)
		l := r.start(r.grant("owner", v1alpha1.Shared))
		r.changeHolds(func(s protocol.State, _ v1alpha1.Hold) (protocol.State, error) { return s.Revoke("owner", time.Now()) })
		at, cause := r.awaitEnd(l)
		r.wantBetween("the end", at, time.Second+renewalEvery, time.Second+renewalEvery)
		r.wantError(cause, lockerr.ErrRevoked)
	})
}

// A grant that has used half of its lease is renewed before the work begins, for as long as it can still exist.
func TestStart_ConfirmsOldGrant(t *testing.T) {
	type attempt struct {
		network     network
		timeout     time.Duration
		want        error
		least, most time.Duration
	}
	eachCase(t, map[string]attempt{
		"healthy":         {network: healthy, timeout: time.Hour},
		"brief outage":    {network: writesInTurn(unavailable), timeout: time.Hour, least: 50 * time.Millisecond, most: 100 * time.Millisecond},
		"gone":            {network: notFound, timeout: time.Hour, want: lockerr.ErrLost},
		"lasting outage":  {network: unavailable, timeout: time.Hour, want: lockerr.ErrLost, least: leaseTime, most: leaseTime + renewalEvery},
		"caller gives up": {network: unavailable, timeout: time.Second, want: context.DeadlineExceeded, least: time.Second, most: time.Second},
	}, func(r *rig, c attempt) {
		g := r.grant("owner", v1alpha1.Exclusive)
		const age = leaseTime * 2 / 3
		r.runFor(age)
		r.use(c.network)
		l, err := Start(r.within(c.timeout), r.backend, g)
		r.wantError(err, c.want)
		r.wantBetween("the duration", r.elapsed()-age, c.least, c.most)
		if err == nil {
			r.wantBetween("the rest of the lease", l.Remaining(), workTime, workTime)
		}
	})
}

// A write that the API server would reject again is not retried, and is no loss.
func TestConfirm_Rejected(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(invalid)
		if err := l.Confirm(r.t.Context()); err == nil || lockerr.IsLoss(err) {
			r.t.Errorf("got the error %v", err)
		}
		r.wantWrites(0)
	})
}

// A revocation ends Confirm at once.
func TestConfirm_Revoked(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.changeHolds(revoke)
		r.wantError(l.Confirm(r.t.Context()), lockerr.ErrRevoked)
		r.wantBetween("the duration", r.elapsed(), 0, 100*time.Millisecond)
	})
}
