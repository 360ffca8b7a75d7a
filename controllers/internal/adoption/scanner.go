// Package adoption gates the Jobs and CronJobs that were annotated while DistLock's policies were not in effect.
package adoption

import (
	"context"
	"fmt"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/policies"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/reconciler"
	"github.com/distlock-dev/distlock/controllers/internal/scope"
)

// scanDelays are the delays before the first scans after a policy change. Each API server needs about a second to
// apply a stored policy, and does not gate Jobs until then. The second scan covers an API server that lags.
//
// A dry run could test the gate, but only on one API server, and would require permission to create Jobs.
var scanDelays = []time.Duration{3 * time.Second, 30 * time.Second}

// Scanner finds annotated Jobs and CronJobs that the gate missed. It scans at startup and whenever the policies are
// restored. Every replica scans, so that none grants a lock while such a Job runs. Only the leader adopts them.
type Scanner struct {
	Options
	Policies        *policies.Watch
	policiesChanged policies.Signal // notified when the policies change
	rescan          policies.Signal // notified when a namespace enters the scope

	// The remaining fields are used only by Start.
	fingerprint string // the policies' fingerprint at the last check; empty if they had faults
	checked     bool   // whether the policies have been checked
	scans       int    // completed scans since the policies changed
	due         time.Time
	retryDelay  time.Duration // the delay after a failure

	mu            sync.Mutex
	grantsAllowed bool
	untilAllowed  chan struct{} // closed while grantsAllowed
	err           error
}

// Options are the dependencies of a Scanner.
type Options struct {
	Cluster *reconciler.Cluster
	Index   *queue.Index
	Scope   *scope.Scope
	// PatchJob is reconciler.JobPatcher.Patch.
	PatchJob func(context.Context, *batchv1.Job, objects.JobPatch) error
	// Watch configures the watch on the policies. New sets its Changed and Failure.
	Watch policies.Options
}

// New returns a Scanner, and adds its watch on the policies to a manager.
func New(ctx context.Context, mgr ctrl.Manager, o Options) (s *Scanner, err error) {
	s = &Scanner{Options: o, policiesChanged: policies.NewSignal(), rescan: policies.NewSignal(), untilAllowed: make(chan struct{})}
	o.Watch.Changed = s.policiesChanged
	o.Watch.Failure = s.failure
	s.Policies, err = policies.NewWatch(ctx, mgr, o.Watch)
	return s, err
}

// Rescan schedules a scan for a namespace that has entered the scope. It does not block.
func (s *Scanner) Rescan() { s.rescan.Notify() }

// NeedLeaderElection implements manager.LeaderElectionRunnable.
func (*Scanner) NeedLeaderElection() bool { return false }

// Start implements manager.Runnable.
func (s *Scanner) Start(ctx context.Context) error {
	elected := s.Cluster.Elected
	for {
		var timer <-chan time.Time
		if next := s.step(ctx); next > 0 {
			timer = time.After(next)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.policiesChanged:
		case <-timer:
		case <-s.rescan:
			if s.scans > 0 { // otherwise the first scan is still waiting for the policies to take effect
				s.due = s.Cluster.Clock.Now()
				s.scans = 0
			}
		case <-elected: // scan again, because only the leader adopts
			elected = nil
			s.due = s.Cluster.Clock.Now()
		}
	}
}

// step scans if a scan is due. It returns the time until the next one, or zero if none is scheduled.
func (s *Scanner) step(ctx context.Context) time.Duration {
	scanned := s.Scope.StartScan()
	faults, fingerprint, err := policies.CheckEssential(ctx, s.Policies)
	if err != nil {
		return s.scanFailed(ctx, err)
	}
	now := s.Cluster.Clock.Now()
	if len(faults) > 0 {
		s.setFailure(nil)
		s.fingerprint = ""
		s.checked = true
		s.due = time.Time{}
		s.setGrantsAllowed(true)
		scanned()
		return 0
	}
	if fingerprint != s.fingerprint {
		s.due = now
		// Skip the delay at startup, when the policies are usually already in effect.
		if s.checked {
			s.due = now.Add(scanDelays[0])
		}
		s.fingerprint = fingerprint
		s.checked = true
		s.scans = 0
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
		return s.scanFailed(ctx, err)
	}
	s.setGrantsAllowed(true)
	scanned()
	found := len(jobs)
	if s.Cluster.Leads() {
		if found, err = s.adoptAll(ctx, jobs); err != nil {
			return s.scanFailed(ctx, err)
		}
	}
	return s.scanFinished(found)
}

// scanFinished records a completed scan, and returns the delay before the next one.
func (s *Scanner) scanFinished(found int) time.Duration {
	s.setFailure(nil)
	s.retryDelay = 0
	s.scans++
	if s.scans > len(scanDelays) && found == 0 {
		s.due = time.Time{}
		return 0
	}
	delay := scanDelays[min(s.scans, len(scanDelays))-1]
	s.due = s.Cluster.Clock.Now().Add(delay)
	return delay
}

func (s *Scanner) scanFailed(ctx context.Context, err error) time.Duration {
	if ctx.Err() != nil {
		return 0
	}
	s.setFailure(err)
	ctrl.LoggerFrom(ctx).WithName("sweep").Error(err, "Failed to scan for ungated Jobs and CronJobs")
	s.retryDelay = min(max(2*s.retryDelay, time.Second), reconciler.MaxBackoff)
	return s.retryDelay
}

func (s *Scanner) setFailure(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

// failure returns the error of the last scan, or nil.
func (s *Scanner) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		return nil
	}
	return fmt.Errorf("scanning for ungated Jobs and CronJobs: %w", s.err)
}

func (s *Scanner) setGrantsAllowed(allowed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case allowed && !s.grantsAllowed:
		close(s.untilAllowed)
	case !allowed && s.grantsAllowed:
		s.untilAllowed = make(chan struct{})
	}
	s.grantsAllowed = allowed
}

// AwaitScan blocks until the scan has found all running Jobs that the gate missed, whose pods a grant could overlap
// (rule: pods before the next). It does not block while policies are missing.
func (s *Scanner) AwaitScan(ctx context.Context) error {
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
