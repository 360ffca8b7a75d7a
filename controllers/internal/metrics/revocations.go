package metrics

// Any replica can revoke a hold, and the lock does not store why. This file derives the cause from the watches, so that it
// does not depend on which replica has acted.
//
// Some causes show in the lock. Others show only in the version of the Job with which the controller stops it, and the two
// watches can deliver their events in either order. So the revocation of a Job's hold is counted once both have arrived.

import (
	"math"
	"slices"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// revocationCause is why a hold was revoked.
type revocationCause int

const (
	byMaxHold revocationCause = iota // spec.maxHoldSeconds
	byJob                            // the Job ran without its lock, was superseded or held back, or was suspended or resumed by another actor
	byYield                          // the Job has not started
	byAdmin                          // none of the others
)

// String returns the value of the metric's label.
func (r revocationCause) String() string {
	switch r {
	case byMaxHold:
		return "maxHold"
	case byJob:
		return "job"
	case byYield:
		return "notStarted"
	case byAdmin:
		return "admin"
	}
	return ""
}

// revocation is a revoked hold that has yet to be counted.
type revocation struct {
	series *series
	token  int64
	cause  revocationCause // according to the lock
}

// jobStops is what the watch has shown of how a Job has lost its holds.
type jobStops struct {
	upTo    int64           // the Job has stopped using this token, and all lower ones
	cause   revocationCause // of that stop, according to the Job
	pending []revocation    // of holds with greater tokens
}

// causeInLock returns the cause that a lock shows for a revoked hold. A multi-lock request loses its other locks for the
// cause of its first revocation. The caller must hold m.mu.
func (m *Collector) causeInLock(l *v1alpha1.DistLock, h v1alpha1.Hold, r *requestStats) revocationCause {
	failure := protocol.State{Status: l.Status}.FailReason(h)
	switch {
	case protocol.WasGrantedAsRevoked(h), failure == v1alpha1.ReasonSupersededWhileRunning:
		return byJob
	case protocol.WasRevokedAtMaxHold(l.Spec, h), failure == v1alpha1.ReasonMaxHoldExceeded:
		return byMaxHold
	case r != nil && r.revokedToken == h.FencingToken:
		return r.revokedBy
	}
	return byAdmin
}

// holdRevoked records a revocation, and counts it if its cause is known. The caller must hold m.mu.
func (m *Collector) holdRevoked(f *lockStats, l *v1alpha1.DistLock, h v1alpha1.Hold, hold *holdStats) {
	r := m.requests[hold.object]
	revoked := revocation{series: f.series, token: h.FencingToken, cause: m.causeInLock(l, h, r)}
	if r != nil {
		r.revokedToken = revoked.token
		r.revokedBy = revoked.cause
	}
	stops := m.stops[hold.object]
	if stops == nil || revoked.cause == byJob {
		f.revocations[revoked.cause]++
		return
	}
	stops.pending = append(stops.pending, revoked)
	stops.countPending()
}

// jobChanged records a version of a Job. A Job without an earlier version is passed twice.
func (m *Collector) jobChanged(before, now *batchv1.Job) {
	m.mu.Lock()
	defer m.mu.Unlock()
	stops := m.stops[now.UID]
	if stops == nil {
		stops = &jobStops{cause: byAdmin}
		m.stops[now.UID] = stops
	}
	upTo := lastAbandonedToken(now)
	if upTo <= stops.upTo {
		return
	}
	stops.upTo = upTo
	stops.cause = causeInJob(before, now)
	stops.countPending()
}

// forgetStops counts the pending revocations of a deleted Job. The caller must hold m.mu.
func (m *Collector) forgetStops(job *batchv1.Job) {
	if stops := m.stops[job.UID]; stops != nil {
		stops.upTo = math.MaxInt64
		stops.cause = byAdmin
		stops.countPending()
		delete(m.stops, job.UID)
	}
}

// lastAbandonedToken returns the greatest token under which a Job can no longer start or continue.
func lastAbandonedToken(job *batchv1.Job) int64 {
	state := workload.StateOf(job)
	if !state.CanStart() {
		return math.MaxInt64
	}
	return max(state.RevokedToken, workload.Token(job)-1)
}

// causeInJob returns the cause that a Job shows in the update that stops it.
func causeInJob(before, now *batchv1.Job) revocationCause {
	was := workload.StateOf(before)
	wasRequeued := workload.StateOf(now).RevokedToken > was.RevokedToken
	hasYielded := wasRequeued && request.FromJob(now).HasYielded()
	wasResumed := workload.Token(before) > was.RevokedToken
	changedByOther := was.Suspended == wasResumed
	switch {
	case hasYielded, workload.FailedAtYieldCause(now) != "":
		return byYield
	case changedByOther, was.IsPostponed():
		return byJob
	}
	return byAdmin
}

// countPending counts the revocations after which the Job has stopped.
func (s *jobStops) countPending() {
	s.pending = slices.DeleteFunc(s.pending, func(r revocation) bool {
		if r.token > s.upTo {
			return false
		}
		cause := r.cause
		if s.cause == byYield || cause == byAdmin {
			cause = s.cause
		}
		r.series.revocations[cause]++
		return true
	})
}
