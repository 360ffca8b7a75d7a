package view

import (
	"time"

	"github.com/distlock-dev/distlock/internal/protocol"
)

const (
	// maxStreak is how long writes follow each other without a lull. It bounds how long the controller can't queue
	// another client's waiter.
	maxStreak = time.Second
	// slowWrite is the duration from which a write indicates a saturated API server.
	slowWrite = 250 * time.Millisecond
	// readAndWrite is how many of this client's writes last long enough for another writer to read and write.
	readAndWrite = 4
	// The backoff's window is at most maxWindow, or maxWindowWrites writes if those take longer. That keeps dozens of
	// clients from saturating the API server with conflicts.
	maxWindow, maxWindowWrites = 3 * time.Second, 20
)

// rhythm spaces a client's direct writes to one lock. It reads no clock.
//
// A writer that must read first always loses against one that writes continuously, so the client leaves lulls for
// renewals and for the controller. After it has lost a race against other Shared holders, it also backs off. That costs
// little throughput, because the next write then has more changes.
type rhythm struct {
	streakBegan, lastWrite time.Time
	took                   time.Duration // the last write
	window                 time.Duration // over which the next write is spread
}

// after returns the rhythm after a write that has just been answered.
func (r rhythm) after(began, now time.Time, lostRace bool) rhythm {
	idle := began.Sub(r.lastWrite)
	if idle >= r.lull() {
		r.streakBegan = began
	}
	if idle > r.window+busyMemory {
		r.window = 0
	}
	r.lastWrite = now
	r.took = now.Sub(began)
	if lostRace {
		longest := max(maxWindow, maxWindowWrites*r.took)
		r.window = min(max(2*r.window, readAndWrite*r.took), longest)
	} else {
		r.window = r.window * 3 / 4
	}
	return r
}

// withShortBackoff returns the rhythm as if only one race had been lost. A very slow write suggests that many others are
// writing too, so it keeps the full backoff.
func (r rhythm) withShortBackoff() rhythm {
	if r.took < maxBatchWait { // that includes one outlier of a slow etcd
		r.window = min(r.window, readAndWrite*r.took)
	}
	return r
}

func (r rhythm) isSlow() bool { return r.took > slowWrite }

func (r rhythm) lull() time.Duration { return min(readAndWrite*r.took, protocol.MaxLull) }

// pause returns how long the next write must wait, which can be negative. overdue is the result of
// renewalOverdue, and random is in [0, 1).
func (r rhythm) pause(now time.Time, overdue time.Duration, random float64) time.Duration {
	pause := time.Duration(random * float64(r.window))
	if now.Sub(r.streakBegan) > maxStreak {
		pause = max(pause, r.lull())
	}
	if overdue > 0 { // the lull grows, because a distant holder needs more time between its read and its write
		pause = max(pause, min(r.took+overdue, protocol.LongestLull(r.took)))
	}
	return pause - now.Sub(r.lastWrite)
}

// renewalOverdue returns for how long a Shared holder, of any client, has probably been trying to renew, or zero.
func (v *View) renewalOverdue() (longest time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.lock == nil {
		return 0
	}
	now := v.now()
	for _, h := range v.lock.Status.Holders {
		longest = max(longest, protocol.RenewalOverdue(h, now.Observed(v.holds[h.Owner].Changed)))
	}
	return longest
}
