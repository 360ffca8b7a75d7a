// Package sweep finds Jobs and CronJobs that were annotated while DistLock's policies were
// not in effect, and puts them behind their lock.
package sweep

import (
	"context"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/distlock-dev/distlock/controllers/internal/apply"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/policies"
)

// sweepPauses are the pauses before the first sweeps after a change of the policies. A
// stored policy takes effect later: each API server has to see it by its watch, and then
// compiles it within about a second. What is created before that is not gated. The first
// pause is enough in most cases. The second is for an API server that lags.
//
// A dry run that creates a Job could show that the gate works. But it would prove this for
// only one of the API servers, and would need the right to create Jobs.
var sweepPauses = []time.Duration{3 * time.Second, 30 * time.Second}

// Sweeper looks for annotated Jobs and CronJobs that the gate missed. It does so when it
// starts, and after each change of the policies that leaves them as they must be. Each replica
// does so, because none may grant a lock beside such a Job. The leader puts them behind their lock.
type Sweeper struct {
	*apply.Applier
	Policies *policies.Watch
	bell     policies.Bell // rings when the policies have changed
	rescan   policies.Bell // rings when the scope has changed

	// Only Start uses these.
	fingerprint string // of the policies when they were last looked at; empty: they had faults
	looked      bool   // the policies have been looked at before
	sweeps      int    // how many sweeps have ended since the policies changed
	due         time.Time
	pause       time.Duration // before the next try, after a failure

	mu            sync.Mutex
	grantsAllowed bool          // Reconcile may go on
	untilAllowed  chan struct{} // closed while grantsAllowed
	err           error
}

// New returns a Sweeper, and adds the watch on the policies to a manager. The controller runs
// in the given namespace. The events about the policies are on the given object, which should
// be one that an operator looks at.
func New(ctx context.Context, mgr ctrl.Manager, a *apply.Applier, namespace string, about runtime.Object) (*Sweeper, error) {
	s := &Sweeper{Applier: a, bell: policies.NewBell(), rescan: policies.NewBell(), untilAllowed: make(chan struct{})}
	var err error
	s.Policies, err = policies.NewWatch(ctx, mgr, policies.Options{
		Namespace: namespace, Events: a.Events, About: about, Count: a.Metrics.SetMissingPolicies, Changed: s.bell, Failure: s.failure,
	})
	return s, err
}

// Rescan schedules a sweep for a namespace that has entered the scope, and optionally pauses grants until
// then. It does not block.
func (s *Sweeper) Rescan(pauseGrants bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rescan.Ring(); pauseGrants && s.grantsAllowed {
		s.untilAllowed, s.grantsAllowed = make(chan struct{}), false
	}
}

// NeedLeaderElection implements manager.LeaderElectionRunnable.
func (*Sweeper) NeedLeaderElection() bool { return false }

// Start implements manager.Runnable.
func (s *Sweeper) Start(ctx context.Context) error {
	elected := s.Elected
	for {
		var timer <-chan time.Time
		if next := s.step(ctx); next > 0 {
			timer = time.After(next)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.bell:
		case <-timer:
		case <-s.rescan:
			s.due, s.sweeps = s.Clock.Now(), 0
		case <-elected: // there may be some that it has only looked at
			elected, s.due = nil, s.Clock.Now()
		}
	}
}

// step sweeps if it is time to. It returns how long until the next sweep; zero: none before
// the policies change.
func (s *Sweeper) step(ctx context.Context) time.Duration {
	faults, fingerprint, err := s.Policies.Look(ctx)
	if err != nil {
		return s.sweepFailed(ctx, err)
	}
	now := s.Clock.Now()
	if len(faults) > 0 {
		s.setFailure(nil)
		s.fingerprint, s.looked, s.due = "", true, time.Time{}
		s.setGrantsAllowed(true)
		return 0
	}
	if fingerprint != s.fingerprint {
		s.due = now
		// When this process starts, the policies have usually been in effect for long, and
		// a failover should be quick.
		if s.looked {
			s.due = now.Add(sweepPauses[0])
		}
		s.fingerprint, s.looked, s.sweeps = fingerprint, true, 0
		s.setGrantsAllowed(false)
	}
	if s.due.IsZero() {
		return 0
	}
	if left := s.due.Sub(now); left > 0 {
		return left
	}
	jobs, err := s.ungatedJobs(ctx)
	if err != nil {
		return s.sweepFailed(ctx, err)
	}
	s.setGrantsAllowed(true)
	found := len(jobs)
	if s.Leads() {
		if found, err = s.putAllBehindLocks(ctx, jobs); err != nil {
			return s.sweepFailed(ctx, err)
		}
	}
	return s.sweepEnded(found)
}

// sweepEnded notes that a sweep has ended, and how many Jobs and CronJobs it found. It
// returns the pause before the next sweep.
func (s *Sweeper) sweepEnded(found int) time.Duration {
	s.setFailure(nil)
	s.pause = 0
	s.sweeps++
	if s.sweeps > len(sweepPauses) && found == 0 {
		s.due = time.Time{}
		return 0
	}
	pause := sweepPauses[min(s.sweeps, len(sweepPauses))-1]
	s.due = s.Clock.Now().Add(pause)
	return pause
}

func (s *Sweeper) sweepFailed(ctx context.Context, err error) time.Duration {
	if ctx.Err() != nil {
		return 0
	}
	s.setFailure(err)
	ctrl.LoggerFrom(ctx).WithName("sweep").Error(err, "Failed to scan for ungated Jobs and CronJobs")
	s.pause = min(max(2*s.pause, time.Second), gather.MaxBackoff)
	return s.pause
}

func (s *Sweeper) setFailure(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

// failure returns why the last sweep failed, or nil.
func (s *Sweeper) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		return nil
	}
	return fmt.Errorf("scanning for ungated Jobs and CronJobs: %w", s.err)
}

func (s *Sweeper) setGrantsAllowed(allowed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case allowed && len(s.rescan) > 0:
		return // the sweep has missed a namespace, and the next one is due
	case allowed && !s.grantsAllowed:
		close(s.untilAllowed)
	case !allowed && s.grantsAllowed:
		s.untilAllowed = make(chan struct{})
	}
	s.grantsAllowed = allowed
}

// AwaitSweep waits until the sweep has found all Jobs that run although the gate missed
// them. A lock that is granted earlier could be granted beside their pods (rule: pods
// before the next). While policies are missing, it doesn't wait.
func (s *Sweeper) AwaitSweep(ctx context.Context) error {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	allowed := s.untilAllowed
	s.mu.Unlock()
	select {
	case <-allowed:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting for the sweep: %w", ctx.Err())
	}
}
