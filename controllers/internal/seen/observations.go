// Package seen remembers what this process saw of locks and Jobs, and when.
package seen

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Observations has the times at which this process saw changes, on its own monotonic clock.
// It uses no timestamp that another machine wrote (rule: the holder stops first). The
// watches feed it on every replica, so each one counts by itself. It is safe for concurrent
// use.
type Observations struct {
	clock clock.PassiveClock

	mu            sync.Mutex
	locks         map[types.UID]lockSeen
	jobs          map[types.UID]JobSeen
	renewals      map[types.UID]renewalSeen // of claims
	finished      finishedWork
	retried       map[types.UID]time.Time
	members       map[string]memberSeen // by namespace
	deletedSince  map[types.UID]time.Time
	deletedLately []types.UID // Jobs that were not finished when they were deleted, the latest at the end
}

type lockSeen struct {
	newest     int64               // resourceVersion
	holds      map[string]holdSeen // by owner
	closing    protocol.ClosingSeen[time.Time]
	waiting    int32     // status.waiting
	countSince time.Time // when this value was first seen
	usedAt     time.Time // when it was last wanted, or changed
	blocker    blockerSeen

	hubRenewals map[types.UID]renewalSeen // of its claims at a hub
}

type holdSeen struct {
	protocol.HoldSeen[time.Time]
	object    types.UID // the Job, claim or session behind the hold; empty: none
	revoked   time.Time // when it was first seen to be revoked
	multiLock bool
	pinned    v1alpha1.PinnedRequest // kept if an older version drops it from the lock
}

// blockerSeen is what keeps the next in the queue from getting the lock.
type blockerSeen struct {
	name  string
	first time.Time
	why   string
	asked time.Time // when why was found out
}

// New returns Observations that have seen nothing yet.
func New(c clock.PassiveClock) *Observations {
	return &Observations{
		clock:        c,
		locks:        map[types.UID]lockSeen{},
		jobs:         map[types.UID]JobSeen{},
		renewals:     map[types.UID]renewalSeen{},
		finished:     finishedWork{work: map[types.UID]string{}},
		retried:      map[types.UID]time.Time{},
		members:      map[string]memberSeen{},
		deletedSince: map[types.UID]time.Time{},
	}
}

// ObserveLock notes a version of a lock. It returns the objects whose hold has ended since
// the version before, and removes what was seen of them.
func (o *Observations) ObserveLock(l *v1alpha1.DistLock) (ended []types.UID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.clock.Now()
	seen, known := o.locks[l.UID]
	before := seen.holds
	seen.holds = make(map[string]holdSeen, len(l.Status.Holders))
	for _, h := range l.Status.Holders {
		hold := holdSeen{HoldSeen: before[h.Owner].See(h, now), pinned: protocol.PinnedIn(l.Status, h.Owner)}
		if hold.pinned.Owner == "" && before[h.Owner].Token == h.FencingToken {
			hold.pinned = before[h.Owner].pinned
		}
		if h.Ref != nil {
			hold.object, hold.multiLock = h.Ref.UID, h.Ref.APIVersion == v1alpha1.SeveralLocks
		}
		if h.RevokeTime != nil {
			if hold.revoked = now; before[h.Owner].Token == h.FencingToken && !before[h.Owner].revoked.IsZero() {
				hold.revoked = before[h.Owner].revoked
			}
		}
		seen.holds[h.Owner] = hold
	}
	for owner, was := range before {
		if was.object != "" && seen.holds[owner].Token != was.Token {
			ended = append(ended, was.object)
		}
	}
	if version := objects.VersionOf(l); !known || version > seen.newest {
		seen.newest, seen.usedAt = version, now
	}
	seen.closing = seen.closing.See(l.Status, now)
	if !known || seen.waiting != l.Status.Waiting {
		seen.waiting, seen.countSince = l.Status.Waiting, now
	}
	o.locks[l.UID] = seen
	for owner, was := range before {
		// The grace period of a deleted Job must not restart for each of its locks.
		if seen.holds[owner].Token != was.Token && (!was.multiLock || !o.isBehindHold(was.object)) {
			o.forget(was.object)
		}
	}
	return ended
}

// ForgetLock removes what was seen of a lock that is gone.
func (o *Observations) ForgetLock(uid types.UID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, h := range o.locks[uid].holds {
		o.forget(h.object)
	}
	delete(o.locks, uid)
}

func (o *Observations) lock(uid types.UID) lockSeen {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.locks[uid]
}

// IsOld reports whether a newer version of a lock was seen.
func (o *Observations) IsOld(l *v1alpha1.DistLock) bool {
	return objects.VersionOf(l) < o.lock(l.UID).newest
}

// HoldAge returns for how long a hold was seen without a renewal, and for how long it was
// seen at all.
func (o *Observations) HoldAge(lock types.UID, owner string) (unchanged, held time.Duration) {
	seen, ok := o.lock(lock).holds[owner]
	if !ok {
		return 0, 0
	}
	now := o.clock.Now()
	return now.Sub(seen.Changed), now.Sub(seen.First)
}

// RevokedFor returns for how long a hold was seen to be revoked.
func (o *Observations) RevokedFor(lock types.UID, owner string) time.Duration {
	return o.since(o.lock(lock).holds[owner].revoked)
}

// Pinned returns the pinned request that was last seen for a hold, or the zero value.
func (o *Observations) Pinned(lock types.UID, owner string) v1alpha1.PinnedRequest {
	return o.lock(lock).holds[owner].pinned
}

// ClosedFor returns for how long the present closedSeconds has been seen.
func (o *Observations) ClosedFor(lock types.UID) time.Duration {
	return o.since(o.lock(lock).closing.First)
}

// CountedFor returns for how long the present status.waiting has been seen.
func (o *Observations) CountedFor(lock types.UID) time.Duration {
	return o.since(o.lock(lock).countSince)
}

// UnusedFor returns for how long nobody was seen to use or want a lock: each use changes it.
// inUse says that somebody does now.
func (o *Observations) UnusedFor(lock types.UID, inUse bool) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	seen, known := o.locks[lock]
	if inUse && known {
		seen.usedAt = o.clock.Now()
		o.locks[lock] = seen
	}
	return o.since(seen.usedAt)
}

// since returns the time since something was first seen; zero if it was never seen.
func (o *Observations) since(first time.Time) time.Duration {
	if first.IsZero() {
		return 0
	}
	return o.clock.Since(first)
}

// BlockerAge returns for how long this blocker has been there, why it is there, and how
// long ago that was found out. An empty name means that there is no blocker.
func (o *Observations) BlockerAge(lock types.UID, name string) (lasted time.Duration, why string, known time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	seen := o.locks[lock]
	if seen.blocker.name != name {
		seen.blocker = blockerSeen{name: name, first: o.clock.Now()}
		o.locks[lock] = seen
	}
	if name == "" {
		return 0, "", 0
	}
	return o.clock.Since(seen.blocker.first), seen.blocker.why, o.clock.Since(seen.blocker.asked)
}

// ExplainBlocker notes why the present blocker is there.
func (o *Observations) ExplainBlocker(lock types.UID, why string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	seen := o.locks[lock]
	seen.blocker.why, seen.blocker.asked = why, o.clock.Now()
	o.locks[lock] = seen
}
