package lease

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/lock/internal/backend"
)

// wantUntracked fails if Close still releases a hold.
func (r *rig) wantUntracked() {
	r.t.Helper()
	r.use(healthy)
	r.must(r.backend.Close(r.t.Context()))
	if len(r.writes())+len(r.times(http.MethodGet)) > 0 {
		r.t.Error("Close has tried to release the hold")
	}
}

// A release is one write, which is followed by the deletion of the claim.
func TestRelease_Healthy(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.start(r.grantToClaim(v1alpha1.Exclusive))
		released := r.elapsed()
		r.must(l.Hold.Release(r.t.Context()))
		r.runFor(time.Minute)
		r.wantWrites(released)
		r.wantHolders(0)
		if r.hasClaim() || r.backend.Watches.Disruptions() != 0 {
			r.t.Errorf("the claim exists: %t; %d disruptions", r.hasClaim(), r.backend.Watches.Disruptions())
		}
	})
}

// More releases succeed than may be in flight at a time.
func TestRelease_FreesItsTurn(t *testing.T) {
	withRig(t, func(r *rig) {
		for range 101 {
			r.must(r.hold().Hold.Release(r.t.Context()))
		}
	})
}

// A hold that is gone counts as released only if one of the client's attempts might have removed it.
func TestRelease_HoldIsGone(t *testing.T) {
	removeAnd := func(r *rig, n network) network {
		return func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
			r.changeHolds(remove)
			return n(server, req)
		}
	}
	type gone struct {
		network func(*rig) network
		want    error
	}
	eachCase(t, map[string]gone{
		"removed":         {network: func(r *rig) network { return writesInTurn(removeAnd(r, healthy)) }, want: lockerr.ErrNotHeld},
		"after a refusal": {network: func(r *rig) network { return writesInTurn(removeAnd(r, forbidden)) }, want: lockerr.ErrNotHeld},
		"lock deleted":    {network: func(*rig) network { return notFound }, want: lockerr.ErrNotHeld},
		"response lost":   {network: func(*rig) network { return writesInTurn(stored(unavailable)) }},
	}, func(r *rig, c gone) {
		l := r.start(r.grantToClaim(v1alpha1.Exclusive))
		r.use(c.network(r))
		r.wantError(l.Hold.Release(r.t.Context()), c.want)
		r.wantBetween("the duration", r.elapsed(), 0, 100*time.Millisecond)
		if r.backend.Watches.Disruptions() == 0 {
			r.t.Error("the client's waiters were not told that their claims may be gone")
		}
		r.runFor(time.Second)
		r.wantUntracked()
	})
}

// Run-once work counts as recorded only if the lock has the record.
func TestRelease_RecordsWork(t *testing.T) {
	type completion struct {
		network func(*rig) network
		want    error
	}
	eachCase(t, map[string]completion{
		"healthy":       {network: func(*rig) network { return healthy }},
		"response lost": {network: func(*rig) network { return writesInTurn(stored(unavailable)) }},
		"rejected":      {network: func(*rig) network { return invalid }, want: lockerr.ErrNotRecorded},
		"request lost, and hold removed": {want: lockerr.ErrNotRecorded, network: func(r *rig) network {
			return writesInTurn(func(server http.RoundTripper, req *http.Request) (*http.Response, error) {
				r.changeHolds(remove)
				return unavailable(server, req)
			})
		}},
	}, func(r *rig, c completion) {
		g := r.grant("owner", v1alpha1.Exclusive)
		g.Once = "work"
		l := r.start(g)
		r.use(c.network(r))
		r.wantError(l.Hold.Complete(r.t.Context()), c.want)
		if isDone := (protocol.State{Status: r.cluster.Status("a")}).HasDone("work"); isDone != (c.want == nil) {
			r.t.Errorf("the lock has the record: %t", isDone)
		}
	})
}

// A lock that keeps no records is released, but the work is not reported as recorded.
func TestRelease_LockKeepsNoRecords(t *testing.T) {
	withRig(t, func(r *rig) {
		g := r.grant("owner", v1alpha1.Exclusive)
		g.Once = "work"
		l := r.start(g)
		r.cluster.Apply("a", v1alpha1.DistLockSpec{})
		r.wantError(l.Hold.Complete(r.t.Context()), lockerr.ErrNotRecorded)
		r.wantHolders(0)
	})
}

// A release retries a conflict promptly, because waiters are blocked, and an outage with a backoff.
func TestRelease_Retries(t *testing.T) {
	type retries struct {
		writes      []network
		least, most time.Duration
	}
	eachCase(t, map[string]retries{
		"conflicts": {writes: []network{conflicting, conflicting, conflicting, conflicting}, least: 5 * time.Millisecond, most: 40 * time.Millisecond},
		"outage":    {writes: []network{unavailable}, least: 50 * time.Millisecond, most: 75 * time.Millisecond},
		"throttled": {writes: []network{throttled(60)}, least: leaseTime / 3, most: leaseTime / 3},
	}, func(r *rig, c retries) {
		l := r.hold()
		r.use(writesInTurn(c.writes...))
		r.must(l.Hold.Release(r.t.Context()))
		r.wantBetween("the duration", r.elapsed(), c.least, c.most)
		r.wantHolders(0)
	})
}

// A release that outlasts its caller says why, deletes the claim, and continues in the background.
func TestRelease_ContinuesInBackground(t *testing.T) {
	type outage struct {
		network network
		want    error
	}
	eachCase(t, map[string]outage{
		"silent":      {network: silent, want: lockerr.ErrNoResponse},
		"unavailable": {network: unavailable, want: lockerr.ErrUnavailable},
	}, func(r *rig, c outage) {
		l := r.start(r.grantToClaim(v1alpha1.Exclusive))
		r.use(only(http.MethodPut, c.network))
		err := l.Hold.ReleaseWithin(r.within(time.Second))
		r.wantError(err, c.want)
		r.wantError(err, context.DeadlineExceeded)
		r.runFor(moment)
		if r.hasClaim() {
			r.t.Error("the claim still exists")
		}
		r.use(healthy)
		r.runFor(hedgeDelay + time.Second)
		r.wantHolders(0)
	})
}

// The background gives up once the stored hold must have expired, which takes longer in a session. Only there is a
// rejected release worth repeating.
func TestRelease_BackgroundGivesUp(t *testing.T) {
	type failure struct {
		network     network
		inSession   bool
		least, most time.Duration
	}
	eachCase(t, map[string]failure{
		"outage":                 {network: unavailable, least: backend.CleanupTimeout - 10*time.Second, most: backend.CleanupTimeout + leaseTime},
		"rejected":               {network: invalid, most: time.Second},
		"rejected, in a session": {network: invalid, inSession: true, least: protocol.BoundLease - 10*time.Second, most: protocol.BoundLease},
	}, func(r *rig, c failure) {
		r.cluster.PauseController(true) // it would expire the hold
		g := r.grant("owner", v1alpha1.Exclusive)
		if c.inSession {
			g.Sessions = r.newSession()
		}
		l := r.start(g)
		r.runUntil(renewalEvery)
		began := r.elapsed()
		r.use(only(http.MethodPut, c.network))
		if l.Hold.ReleaseWithin(r.t.Context()) == nil {
			r.t.Fatal("the release has succeeded")
		}
		r.wantBetween("the first attempt", r.elapsed()-began, 0, leaseTime)
		r.runFor(2 * protocol.BoundLease)
		writes := r.writes()
		r.wantBetween("the last attempt", writes[len(writes)-1]-began, c.least, c.most)
		if c.least > 0 {
			r.wantUntracked()
		}
	})
}

// A release without any time left says so, and continues in the background.
func TestRelease_NoTimeLeft(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(writesInTurn(unavailable, unavailable)) //nolint:gocritic // one for each write
		r.wantError(l.Hold.ReleaseWithin(r.within(0)), lockerr.ErrNoResponse)
		r.runFor(time.Second)
		r.wantHolders(0)
	})
}

// endedContext has ended as soon as a function says so. Its Done channel never shows that, as if it had ended a moment ago.
type endedContext struct {
	context.Context
	hasEnded func() bool
}

func (c endedContext) Err() error {
	if c.hasEnded() {
		return context.DeadlineExceeded
	}
	return nil
}

// A release that was stored succeeds, even if its caller's time runs out just after the response.
func TestRelease_ContextEndsAfterResponse(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		ctx := endedContext{Context: context.WithoutCancel(r.t.Context()), hasEnded: func() bool { return len(r.holders()) == 0 }}
		r.wantError(l.Hold.ReleaseWithin(ctx), nil)
		r.wantHolders(0)
	})
}

// Two attempts of one release can share a batch, in which the first has already removed the hold. The second must not take
// that for a stored release, so both have the result of the write.
func TestRelease_TwoAttemptsInOneBatch(t *testing.T) {
	type batch struct {
		write    network
		succeeds bool
		holders  int
	}
	eachCase(t, map[string]batch{
		"stored":     {write: healthy, succeeds: true, holders: 1},
		"not stored": {write: unavailable, holders: 2},
	}, func(r *rig, c batch) {
		r.start(r.grant("other", v1alpha1.Shared)) // with a second hold, a batch waits for further changes
		l := r.start(r.grant("owner", v1alpha1.Shared))
		r.use(only(http.MethodPut, c.write))
		results := make(chan error)
		for range 2 {
			go func() { results <- l.releaseOnce(r.t.Context(), r.connection()) }()
		}
		for range 2 {
			if err := <-results; (err == nil) != c.succeeds {
				r.t.Errorf("an attempt has returned %v", err)
			}
		}
		if writes := r.writes(); len(writes) != 1 {
			r.t.Errorf("wrote at %v, want one batch", writes)
		}
		r.wantHolders(c.holders)
	})
}

// A rejected release reports the API server's response, and blames no context.
func TestRelease_Rejected(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(invalid)
		err := l.Hold.Release(r.t.Context())
		if !apierrors.IsBadRequest(err) || !strings.HasSuffix(err.Error(), "invalid") {
			r.t.Errorf("got the error %v", err)
		}
	})
}

// While releases are waiting for their turns and others are being answered, a late one is blamed on the client's load.
func TestRelease_BehindOtherReleases(t *testing.T) {
	eachCase(t, map[string]error{"released": nil, "gone": lockerr.ErrNotHeld}, func(r *rig, want error) {
		releases := r.backend.Renewals.Releases
		for !releases.Full() {
			r.must(releases.Enter(r.t.Context(), time.Second))
		}
		answered := r.hold()
		if want != nil {
			r.changeHolds(remove)
		}
		time.AfterFunc(time.Second, func() { releases.Leave(false) })
		r.wantError(answered.Hold.Release(r.t.Context()), want)
		late := r.hold()
		r.use(silent)
		r.wantError(late.Hold.ReleaseWithin(r.within(time.Second)), lockerr.ErrBusy)
	})
}

// A client does not accumulate the holds that it has released.
func TestRelease_ForgetsHold(t *testing.T) {
	eachCase(t, map[string]error{"released": nil, "gone": lockerr.ErrNotHeld}, func(r *rig, want error) {
		release := func() weak.Pointer[Lease] {
			l := r.hold()
			if want != nil {
				r.changeHolds(remove)
			}
			r.wantError(l.Hold.Release(r.t.Context()), want)
			return weak.Make(l)
		}
		released := release()
		r.must(r.hold().Hold.Release(r.t.Context())) // the view keeps its last batch
		r.runFor(time.Minute)
		runtime.GC()
		if released.Value() != nil {
			r.t.Error("the client still refers to the hold")
		}
	})
}

// Close takes over a release that is being retried, and a later Close repeats it.
func TestRelease_CloseTakesOver(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.hold()
		r.use(unavailable)
		r.wantError(l.Hold.ReleaseWithin(r.within(time.Second)), lockerr.ErrUnavailable)
		r.wantError(r.backend.Close(r.within(time.Second)), lockerr.ErrUnavailable)
		r.use(healthy)
		r.wantError(l.Hold.Release(r.t.Context()), lockerr.ErrClosed)
		r.must(r.backend.Close(r.t.Context()))
		r.wantHolders(0)
	})
}

// busyHolders is the number of other holders that makes a lock look busy.
const busyHolders = 4

// holdBusyLock starts a Shared lease with a claim, on a lock whose releases are left to the controller.
func (r *rig) holdBusyLock() *Lease {
	r.t.Helper()
	for i := range busyHolders {
		r.grant(fmt.Sprint("other-", i), v1alpha1.Shared)
	}
	return r.start(r.grantToClaim(v1alpha1.Shared))
}

// On a busy lock, the holder states its release in its claim, and does not write the lock.
func TestRelease_ThroughClaim(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.holdBusyLock()
		r.must(l.Hold.Release(r.t.Context()))
		r.wantWrites()
		r.wantHolders(busyHolders)
		r.runFor(moment)
		if r.hasClaim() || !l.View.PrefersClaims() {
			r.t.Errorf("the claim exists: %t; the client prefers claims: %t", r.hasClaim(), l.View.PrefersClaims())
		}
	})
}

// Without the controller, the holder releases directly, and so do the client's next holders.
func TestRelease_ControllerIgnoresClaim(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.holdBusyLock()
		r.cluster.PauseController(true)
		r.must(l.Hold.Release(r.t.Context()))
		r.wantHolders(busyHolders)
		if l.View.PrefersClaims() {
			r.t.Error("the client still prefers claims")
		}
	})
}

// The direct release of a hold without a claim says nothing about the controller.
func TestRelease_DirectOnBusyLock(t *testing.T) {
	withRig(t, func(r *rig) {
		r.holdBusyLock()
		l := r.start(r.grant("owner", v1alpha1.Shared))
		r.must(l.Hold.Release(r.t.Context()))
		if !l.View.PrefersClaims() {
			r.t.Error("the client avoids claims")
		}
	})
}

// After a failed release, a claim that states the release is kept, because the controller can still act on it.
func TestRelease_KeepsStatedClaim(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.holdBusyLock()
		r.cluster.PauseController(true)
		r.use(only(http.MethodPut, invalid))
		if l.Hold.Release(r.t.Context()) == nil {
			r.t.Fatal("the release has succeeded")
		}
		r.runFor(time.Second)
		if !r.hasClaim() {
			r.t.Error("the claim was deleted")
		}
		if !l.View.PrefersClaims() {
			r.t.Error("the client avoids claims, although its direct write has failed too")
		}
		r.cluster.PauseController(false)
		r.wantHolders(busyHolders)
	})
}

// A direct release that finds the lock busy switches to the claim.
func TestRelease_LockTurnsOutBusy(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.start(r.grantToClaim(v1alpha1.Shared))
		for i := range busyHolders {
			other := v1alpha1.Waiter{Owner: fmt.Sprint("other-", i), Mode: v1alpha1.Shared, Permits: 1, LeaseDurationSeconds: l.granted.LeaseDurationSeconds}
			r.changeHolds(func(s protocol.State, _ v1alpha1.Hold) (protocol.State, error) { return s.Grant(other, time.Now()) })
		}
		began := r.elapsed()
		r.must(l.Hold.Release(r.t.Context()))
		r.wantWrites(began)
		r.wantBetween("the duration", r.elapsed()-began, 0, 40*time.Millisecond)
		r.wantHolders(busyHolders)
	})
}
