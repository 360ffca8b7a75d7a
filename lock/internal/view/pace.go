package view

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// This file estimates from the observed versions how fast a lock's queue moves, and who else uses the lock. The "pace" is the
// time per grant, and a "rival" is another client that was recently granted the lock or queued for it. Package overload needs
// both to predict whether a request would time out in the queue. A client sees only some of the versions, so these are
// estimates. They affect when, how and where a request waits, and which error a timeout reports, but never mutual exclusion.

const (
	// paceMemory is the time in which the weight of an observation drops to 1/e.
	paceMemory = 2 * time.Second
	// maxBlindInterval is the longest interval that counts although no waiter has stayed throughout it. The
	// lock can have been idle then, or granted to requests that the client never saw.
	maxBlindInterval = 500 * time.Millisecond
	// maxRivals bounds the other clients that a View remembers, each for rivalMemory.
	maxRivals, rivalMemory = 32, 5 * time.Second
	// minGrants is how many grants an estimate needs.
	minGrants = 2
)

// pace is a moving average of the time per grant while a lock is in use.
type pace struct{ seconds, grants float64 }

// observe returns the average after a further version, which was observed some time after the previous one.
func (p pace) observe(before, after v1alpha1.DistLockStatus, elapsed time.Duration) pace {
	weight := math.Exp(-elapsed.Seconds() / paceMemory.Seconds())
	p = pace{p.seconds * weight, p.grants * weight}
	advanced := slices.IndexFunc(before.Queue, func(w v1alpha1.Waiter) bool {
		return len(after.Queue) > 0 && w.Owner == after.Queue[0].Owner
	})
	newHolds := countNewHolds(before, after)
	if advanced < 0 {
		isBatch := len(before.Queue) > 0 && len(after.Queue) > 0 && newHolds >= busyHolds // one write has replaced the queue
		isBlind := elapsed > maxBlindInterval && !isBatch
		if isBlind || len(before.Holders)+len(before.Queue) == 0 {
			return p
		}
		advanced = len(before.Queue)
	}
	p.seconds += elapsed.Seconds()
	if after.FencingToken == before.FencingToken { // waiters have only given up
		return p
	}
	p.grants += float64(max(advanced, newHolds))
	return p
}

func countNewHolds(before, after v1alpha1.DistLockStatus) (n int) {
	for _, h := range after.Holders {
		if h.FencingToken > before.FencingToken {
			n++
		}
	}
	return n
}

// IsMoving reports whether the client has just seen the lock pass from one holder to the next.
func (v *View) IsMoving() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return time.Since(v.moved) < maxBlindInterval
}

// observePaceLocked records the step from the newest version to a later one.
func (v *View) observePaceLocked(later *v1alpha1.DistLock, elapsed time.Duration) {
	v.observeRivalsLocked(later.Status)
	if v.lock == nil { // a flood can keep the client from seeing any other grants than these
		v.grants = grants{all: float64(min(len(later.Status.Holders), v1alpha1.MaxQueue))}
		return
	}
	v.pace = v.pace.observe(v.lock.Status, later.Status, elapsed)
	v.grants = v.grants.after(countNewHolds(v.lock.Status, later.Status))
	if len(v.lock.Status.Queue) > 0 && later.Status.LastGranted != v.lock.Status.LastGranted && elapsed < paceMemory {
		v.moved = time.Now()
	}
}

func (v *View) observeRivalsLocked(status v1alpha1.DistLockStatus) {
	maps.DeleteFunc(v.rivals, func(_ string, seen time.Time) bool { return time.Since(seen) > rivalMemory })
	add := func(client string) {
		if client != "" && client != v.client && len(v.rivals) < maxRivals {
			v.rivals[client] = time.Now()
		}
	}
	add(status.LastClient)
	for _, w := range status.Queue {
		add(w.Client)
	}
}

// Rivals returns how many other clients were recently seen using the lock.
func (v *View) Rivals() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.rivals)
}

// Pace estimates the time per grant from the observed versions. It returns zero if they show too few.
func (v *View) Pace() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.pace.grants < minGrants {
		return 0
	}
	return max(time.Duration(v.pace.seconds/v.pace.grants*float64(time.Second)), time.Microsecond)
}
