package metrics

import (
	"math"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/fair"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

type lockFigures struct {
	uid          types.UID
	holds        map[string]*holdFigures // by owner
	waiting      int
	waitingSince time.Time // when the first waiter joined; zero without waiters
	waitingFor   string    // what blocks the first waiter; empty without waiters
	closed       int32     // closedSeconds
	alertAfter   float64   // in seconds; zero selects the default

	*series
	namedKey bool // a per-key lock with its own series
}

type holdFigures struct {
	protocol.HoldSeen[time.Time]
	object   types.UID // the Job or claim behind the hold; empty: none
	acquired time.Time // on the granting process's clock
	waited   time.Time // since when its Job or claim had waited; zero: not known
	lease    time.Duration
	revoked  bool
	why      revoker
}

// revoker is who asked a holder to stop.
type revoker int

const (
	byMaxHold revoker = iota // the controller, for spec.maxHoldSeconds
	byJob                    // the controller, because the Job ran or was suspended against its lock
	byOthers                 // an administrator
)

// String returns the value of the metric's label.
func (r revoker) String() string {
	switch r {
	case byMaxHold:
		return "maxHold"
	case byJob:
		return "job"
	case byOthers:
		return "admin"
	}
	return ""
}

func (f *lockFigures) hold(h v1alpha1.Hold) *holdFigures {
	if f == nil {
		return nil
	}
	if was := f.holds[h.Owner]; was != nil && was.Token == h.FencingToken {
		return was
	}
	return nil
}

// figures returns the figures of a lock, or nil if the watch doesn't show this lock now.
func (m *Collector) figures(l *v1alpha1.DistLock) *lockFigures {
	if f := m.locks[client.ObjectKeyFromObject(l)]; f != nil && f.uid == l.UID {
		return f
	}
	return nil
}

// HoldChange is a hold that has begun or ended. All times are those at which this process saw
// something.
type HoldChange struct {
	Owner          string
	Token          int64
	Waited         time.Time // since when its Job or claim had waited; zero: not known
	Since          time.Time // when it began
	Ended, Expired bool
}

// lockChanged notes a version of a lock, and tells OnHolds what has changed.
func (m *Collector) lockChanged(before, now *v1alpha1.DistLock, atStart bool) {
	m.SetProblem(client.ObjectKeyFromObject(now), MalformedStatus, now.Status.Malformed != "")
	if changes := m.observeLock(now, atStart); len(changes) > 0 && !atStart && m.OnHolds != nil {
		m.OnHolds(before, now, changes)
	}
}

// observeLock notes a version of a lock, and returns which holds have begun and ended since the
// one before. What is there when this process starts is not counted.
func (m *Collector) observeLock(l *v1alpha1.DistLock, atStart bool) (changes []HoldChange) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.figures(l)
	if f == nil {
		f = m.addLock(l)
	}
	now := m.clock.Now()
	count := !atStart && m.leads()
	holds := make(map[string]*holdFigures, len(l.Status.Holders))
	for owner, was := range f.holds { // first, so that a reacquisition counts its wait from now
		if !slices.ContainsFunc(l.Status.Holders, func(h v1alpha1.Hold) bool { return h.Owner == owner && h.FencingToken == was.Token }) {
			m.holdEnded(f, l.Namespace, was, now)
			changes = append(changes, HoldChange{
				Owner: owner, Token: was.Token, Waited: was.waited, Since: was.First, Ended: true, Expired: was.expired(now),
			})
		}
	}
	for _, h := range l.Status.Holders {
		hold := f.hold(h)
		if hold == nil {
			hold = m.holdBegan(f, l.Namespace, h, now, atStart)
			changes = append(changes, HoldChange{Owner: h.Owner, Token: h.FencingToken, Waited: hold.waited, Since: hold.First})
		}
		hold.HoldSeen = hold.See(h, now)
		if h.RevokeTime != nil && !hold.revoked {
			hold.revoked = true
			if count {
				f.revocations[hold.why]++
			}
		}
		holds[h.Owner] = hold
	}
	f.holds, f.closed, f.alertAfter = holds, l.Status.ClosedSeconds, alertAfter(l)
	return changes
}

// alertAfter returns a lock's alert threshold in seconds, or zero if it has no valid one.
func alertAfter(l *v1alpha1.DistLock) float64 {
	switch text := l.Annotations[v1alpha1.AlertAfterAnnotation]; text {
	case "":
		return 0
	case "never":
		return math.Inf(1)
	default:
		d, _ := grammar.ParseDuration(text)
		return seconds(d)
	}
}

// expired reports whether a hold that has ended now was not renewed for a whole lease.
func (h *holdFigures) expired(now time.Time) bool {
	return h.lease > 0 && now.Sub(h.Changed) >= h.lease
}

// holdBegan notes a new hold.
func (m *Collector) holdBegan(f *lockFigures, namespace string, h v1alpha1.Hold, now time.Time, atStart bool) *holdFigures {
	hold := &holdFigures{HoldSeen: protocol.HoldSeen[time.Time]{}.See(h, now), acquired: h.AcquireTime.Time, lease: protocol.Lease(h), why: byOthers}
	if h.RevokeTime != nil {
		hold.why = byJob // a hold that begins revoked is for a Job that ran without the lock
	}
	if h.Ref != nil {
		hold.object = h.Ref.UID
		hold.waited = m.since[hold.object]
	}
	if atStart {
		hold.First = hold.acquired
		return hold
	}
	if m.leads() {
		f.grants++
		if since, waited := m.since[hold.object]; waited {
			m.wait.WithLabelValues(namespace).Observe(seconds(now.Sub(since)))
		}
	}
	return hold
}

// holdEnded notes that a hold has ended: it has expired, or was released. If its Job or claim
// still exists, it waits again from now on.
func (m *Collector) holdEnded(f *lockFigures, namespace string, was *holdFigures, now time.Time) {
	if _, there := m.since[was.object]; there {
		m.since[was.object] = now
	}
	if !m.leads() {
		return
	}
	if was.expired(now) {
		f.expiries++
	} else {
		f.releases++
	}
	m.hold.WithLabelValues(namespace).Observe(seconds(now.Sub(was.First)))
}

// addLock starts tracking a lock. It replaces an earlier lock whose deletion the watch has missed.
func (m *Collector) addLock(l *v1alpha1.DistLock) *lockFigures {
	key := client.ObjectKeyFromObject(l)
	if earlier := m.locks[key]; earlier != nil {
		m.series.unassign(earlier.series, earlier.namedKey)
	} else {
		m.namespaces[l.Namespace]++
	}
	f := &lockFigures{uid: l.UID, waiting: int(l.Status.Waiting)}
	f.series, f.namedKey = m.series.assign(l)
	m.locks[key] = f
	return f
}

// forgetLock removes a deleted lock's metrics, and its namespace's if it was the last lock there.
func (m *Collector) forgetLock(o client.Object) {
	for _, p := range []Problem{MalformedStatus, UnknownHub, ReconcileFailing} {
		m.SetProblem(client.ObjectKeyFromObject(o), p, false)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	key := client.ObjectKeyFromObject(o)
	f := m.locks[key]
	if f == nil || f.uid != o.GetUID() {
		return
	}
	delete(m.locks, key)
	m.series.unassign(f.series, f.namedKey)
	if fair.Decrement(m.namespaces, key.Namespace) {
		m.wait.DeleteLabelValues(key.Namespace)
		m.hold.DeleteLabelValues(key.Namespace)
	}
}

// WaitsSince returns when a Job or claim joined the queue, according to what is stored in it.
func WaitsSince(o client.Object) time.Time {
	if claim, ok := o.(*v1alpha1.LockClaim); ok {
		return request.FromClaim(claim).Since
	}
	return request.FromJob(o).Since
}

// seconds returns a duration in seconds. It may be negative if another machine's clock is
// wrong. Then it is zero.
func seconds(d time.Duration) float64 { return max(0, d.Seconds()) }
