package recovery

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// workInterval is how often a holder records progress, and how long a contender holds its lock.
const workInterval = 100 * time.Millisecond

// activity records when one kind of user made progress. It is safe for concurrent use.
type activity struct {
	name   string
	leased bool // it is a holder that keeps a lease for as long as it can

	mu       sync.Mutex
	progress []time.Time
	stops    []stop
}

type stop struct {
	at    time.Time
	cause string
}

// String implements fmt.Stringer.
func (s stop) String() string { return s.at.Format(time.TimeOnly) + " " + s.cause }

func (a *activity) recordProgress() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.progress = append(a.progress, time.Now())
}

func (a *activity) recordStop(cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stops = append(a.stops, stop{at: time.Now(), cause: cause.Error()})
}

// work records progress until the holder is told to stop.
func (a *activity) work(held context.Context) {
	for faults.Pause(held, workInterval) {
		a.recordProgress()
	}
	a.recordStop(context.Cause(held))
}

func (a *activity) stopsSince(since time.Time) (stops []stop) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.stops {
		if s.at.After(since) {
			stops = append(stops, s)
		}
	}
	return stops
}

// firstAfter returns the time of the first later progress, or the zero time.
func (a *activity) firstAfter(since time.Time) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, at := range a.progress {
		if at.After(since) {
			return at
		}
	}
	return time.Time{}
}

func (a *activity) longestPauseSince(since time.Time) (longest time.Duration) {
	for next := a.firstAfter(since); !next.IsZero(); next = a.firstAfter(since) {
		longest = max(longest, next.Sub(since))
		since = next
	}
	return max(longest, time.Since(since))
}

// awaitProgress waits until every activity has made progress after a time.
func awaitProgress(t *testing.T, activities []*activity, since time.Time) {
	t.Helper()
	stuck := -1
	fixture.Eventually(t, func() bool {
		stuck = slices.IndexFunc(activities, func(a *activity) bool { return a.firstAfter(since).IsZero() })
		return stuck < 0
	})
	if stuck >= 0 {
		t.Fatalf("%q makes no progress", activities[stuck].name)
	}
}
