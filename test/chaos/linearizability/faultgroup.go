package linearizability

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// fault is one type of injected failure.
type fault struct {
	class   string
	longest time.Duration
	// inject causes the failure for a period or until ctx ends, and returns after recovery. victim selects the target.
	inject func(ctx context.Context, lasts time.Duration, victim int) error
}

// faultGroup injects mutually exclusive faults sequentially, each once per cycle.
type faultGroup struct {
	meanInterval time.Duration // the mean interval between faults
	faults       []fault
	remaining    []int // the remaining faults of this cycle
}

// step is the next fault of a group.
type step struct {
	after, lasts time.Duration
	fault        int
	victim       int
}

// next returns the next step. The same seed gives the same steps.
func (l *faultGroup) next(d *faults.Rand) step {
	if len(l.remaining) == 0 {
		for i := range l.faults {
			l.remaining = append(l.remaining, i)
		}
	}
	i := d.IntN(len(l.remaining))
	s := step{after: l.meanInterval/2 + d.Duration(l.meanInterval), fault: l.remaining[i], victim: d.IntN(1 << 20)}
	l.remaining = slices.Delete(l.remaining, i, i+1)
	s.lasts = d.Duration(l.faults[s.fault].longest)
	return s
}

// injected records a fault that was injected. Its times come from history.Now.
type injected struct {
	class        string
	began, ended int64
}

// record lists the injected faults. It is safe for concurrent use.
type record struct {
	mu  sync.Mutex
	all []injected
}

// run injects faults until ctx ends. When it returns, all faults are over.
func (l *faultGroup) run(ctx context.Context, d *faults.Rand, into *record) error {
	for {
		s := l.next(d)
		if !faults.Pause(ctx, s.after) {
			return nil
		}
		f, began := l.faults[s.fault], history.Now()
		if err := f.inject(ctx, s.lasts, s.victim); err != nil {
			return fmt.Errorf("%s: %w", f.class, err)
		}
		into.mu.Lock()
		into.all = append(into.all, injected{f.class, began, history.Now()})
		into.mu.Unlock()
	}
}
