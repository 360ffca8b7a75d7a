package lease

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/protocol"
)

func (r *rig) wantBound(want bool) {
	r.t.Helper()
	if got := slices.ContainsFunc(r.holders(), protocol.InSession); got != want {
		r.t.Errorf("the stored hold is bound: %t, want %t", got, want)
	}
}

func (r *rig) wantMembers(s *manualSession, want int) {
	r.t.Helper()
	if got := s.count(0); got != want {
		r.t.Errorf("the session has %d members, want %d", got, want)
	}
}

// A hold joins the session at its first renewal. It is then renewed rarely, and ends with the session.
func TestSession_Join(t *testing.T) {
	withRig(t, func(r *rig) {
		l, s := r.holdWithSession()
		r.runUntil(renewalEvery + protocol.BoundLease*2/3)
		r.wantBound(true)
		r.wantMembers(s, 1)
		at := r.writes()
		r.wantBetween("the binding", at[0], renewalEvery, renewalEvery)
		r.wantBetween("the next renewal", at[1]-at[0], protocol.BoundLease/3, protocol.BoundLease*2/3)
		r.wantError(l.Hold.Err(), nil)
		s.end()
		r.wantError(l.Hold.Err(), lockerr.ErrLost)
	})
}

// noSession is the Sessions of a client that cannot get a session.
type noSession struct{}

func (noSession) For(time.Duration) Session { return nil }

// Without a session, a hold renews individually, and keeps its claim.
func TestSession_Unavailable(t *testing.T) {
	eachCase(t, map[string]func(*rig) Grant{
		"direct grant": func(r *rig) Grant { return r.grant("owner", v1alpha1.Exclusive) },
		"claim":        func(r *rig) Grant { return r.grantToClaim(v1alpha1.Exclusive) },
	}, func(r *rig, grant func(*rig) Grant) {
		g := grant(r)
		g.Sessions = noSession{}
		l := r.start(g)
		r.runUntil(time.Minute)
		r.wantError(l.Hold.Err(), nil)
		r.wantBound(false)
		if deletions := r.times(http.MethodDelete); len(deletions) > 0 {
			r.t.Errorf("deleted the claim at %v", deletions)
		}
	})
}

// A Shared hold never joins a session.
func TestSession_SharedHold(t *testing.T) {
	withRig(t, func(r *rig) {
		s := r.newSession()
		g := r.grant("owner", v1alpha1.Shared)
		g.Sessions = s
		r.start(g)
		r.runUntil(2 * renewalEvery)
		r.wantBound(false)
		r.wantMembers(s, 0)
	})
}

// A hold ends with its session for as long as the lock might have it in that session, because the controller would then
// grant the lock to the next waiter. Otherwise it renews individually.
func TestSession_UncertainBinding(t *testing.T) {
	type binding struct {
		writes          []network
		isBound         bool
		endsWithSession bool
	}
	eachCase(t, map[string]binding{
		"rejected":                    {writes: []network{forbidden}},
		"failed, then rejected":       {writes: []network{unavailable, forbidden}},
		"failed, then stored":         {writes: []network{unavailable}, isBound: true, endsWithSession: true},
		"response lost":               {writes: []network{stored(unavailable)}, isBound: true, endsWithSession: true},
		"response lost, and rejected": {writes: []network{stored(unavailable), forbidden}, isBound: true, endsWithSession: true},
	}, func(r *rig, c binding) {
		l, s := r.holdWithSession()
		r.use(writesInTurn(c.writes...))
		r.runUntil(time.Minute)
		r.wantError(l.Hold.Err(), nil)
		r.wantBound(c.isBound)
		s.end()
		if c.endsWithSession {
			r.wantMembers(s, 1)
			r.wantError(l.Hold.Err(), lockerr.ErrLost)
			return
		}
		r.wantMembers(s, 0)
		r.wantError(l.Hold.Err(), nil)
	})
}

// A hold ends with its session as soon as the binding is sent.
func TestSession_EndsDuringBinding(t *testing.T) {
	withRig(t, func(r *rig) {
		l, s := r.holdWithSession()
		r.use(stored(silent))
		r.runUntil(renewalEvery)
		s.end()
		r.wantError(l.Hold.Err(), lockerr.ErrLost)
	})
}

// A hold's claim is deleted shortly before the renewal that joins a session. While the claim exists, the hold renews
// individually.
func TestSession_ClaimIsDeletedFirst(t *testing.T) {
	withRig(t, func(r *rig) {
		s := r.newSession()
		g := r.grantToClaim(v1alpha1.Exclusive)
		g.Sessions = s
		r.start(g)
		r.use(only(http.MethodDelete, invalid))
		r.runUntil(renewalEvery + time.Second)
		r.wantBound(false)
		deletions := r.times(http.MethodDelete)
		if len(deletions) != 1 {
			r.t.Fatalf("deleted at %v, want one attempt for each renewal", deletions)
		}
		r.wantBetween("the deletion", deletions[0], renewalEvery/2, renewalEvery-moment)
		r.use(healthy)
		r.runUntil(2*renewalEvery + time.Second)
		r.wantBound(true)
		if r.hasClaim() {
			r.t.Error("the claim still exists")
		}
	})
}

// A Shared waiter that joins an open watch learns of a grant that was stored just before, instead of leaving it unused.
func TestSubscribe_GrantBeforeJoining(t *testing.T) {
	withRig(t, func(r *rig) {
		waiter := v1alpha1.Waiter{Owner: "owner", Mode: v1alpha1.Shared}
		first, err := r.backend.Watches.Subscribe(r.t.Context(), "a", waiter)
		r.must(err)
		defer first.Close()
		r.runFor(moment)
		r.grant(waiter.Owner, waiter.Mode)
		r.runFor(moment)
		second, err := r.backend.Watches.Subscribe(r.t.Context(), "a", waiter)
		r.must(err)
		defer second.Close()
		r.runFor(moment)
		learns := !second.Complete() // it then reads the lock
		for len(second.Versions()) > 0 {
			lock := <-second.Versions()
			learns = learns || len(lock.Status.Holders) > 0
		}
		if !learns {
			t.Error("the waiter misses its grant")
		}
	})
}

// An Exclusive waiter that joins an open watch after its grant reads the lock, because that watch never repeats the grant.
func TestSubscribe_ExclusiveGrantBeforeJoining(t *testing.T) {
	withRig(t, func(r *rig) {
		first, err := r.backend.Watches.Subscribe(r.t.Context(), "a", v1alpha1.Waiter{Owner: "first", Mode: v1alpha1.Exclusive})
		r.must(err)
		defer first.Close()
		r.runFor(moment)
		v := r.backend.View("a")
		read, err := v.Read(r.t.Context(), r.now())
		r.must(err)
		s, err := protocol.StateOf(read.Lock)
		r.must(err)
		waiter := v1alpha1.Waiter{Owner: "second", Mode: v1alpha1.Exclusive, Client: r.backend.ID, LeaseDurationSeconds: new(int32(15))}
		s, err = s.Grant(waiter, time.Now())
		r.must(err)
		_, err = v.Write(r.t.Context(), r.backend.Requests, read.Lock, s.Status, time.Second)
		r.must(err)
		r.runFor(moment)
		second, err := r.backend.Watches.Subscribe(r.t.Context(), "a", waiter)
		r.must(err)
		defer second.Close()
		if second.Complete() && len(second.Versions()) == 0 {
			t.Error("the waiter misses its grant")
		}
	})
}
