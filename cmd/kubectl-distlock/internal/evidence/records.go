package evidence

// This file decides for which times the lock would have the record of a success. It relies on protocol.State.Remember, which
// always drops the earliest time of a name, and on the lock's recorded period for that name.
//
// A lock has no such period before its first success under this version, or after an older version has written it. The record
// of a scheduled run then serves as an anchor: the work had its name by that time, and no later time has been dropped. A rerun's
// record proves neither, so it takes a Job or the history to tell them apart.

import (
	"bytes"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// records is what the lock shows about the CronJob's run-once name.
type records struct {
	state  protocol.State
	period v1alpha1.RecordedPeriod
	// earliest is the time of the earliest record, and anchor that of the earliest one from a scheduled run. Each can be zero.
	earliest, anchor int64
	// completeAfter is the earlier of anchor and the beginning of the period, or zero if there is neither.
	completeAfter int64
	// restored is when the lock was last imported or raised, or zero. Records from before then can be lost.
	restored int64
}

// addRecords must follow the Jobs and the history.
func (r *Runs) addRecords() {
	r.state = protocol.State{Spec: r.Lock.Spec, Status: r.Lock.Status}
	r.period = r.state.RecordedPeriod(r.once)
	if raised := protocol.RaiseTime(r.Lock, r.Now); !raised.IsZero() {
		r.restored = raised.Unix()
	}
	times := r.state.RecordedTimes(r.once)
	slices.Sort(times)
	for _, second := range slices.Backward(times) {
		s := r.seen[second]
		s.isRecorded = true
		r.seen[second] = s
		r.earliest = second
		if s.runSucceeded && !s.rerunSucceeded && (s.succeeded == nil || r.hasSameRecords(s.succeeded)) {
			r.anchor = second
		}
	}
	r.completeAfter = r.period.Since
	if r.anchor != 0 && (r.period.Since == 0 || r.anchor < r.period.Since) {
		r.completeAfter = r.anchor
	}
}

// wouldHaveRecord reports whether the lock would have a record if a time had succeeded, unless a user has removed it.
func (r *Runs) wouldHaveRecord(second int64) bool {
	if r.earliest == 0 || r.completeAfter == 0 || r.Lock.Spec.Remember == 0 {
		return false
	}
	if second <= max(r.completeAfter, r.earliest, r.period.Dropped, r.restored, r.Lock.CreationTimestamp.Unix()) {
		return false
	}
	isInPeriod := r.period.Since != 0 && second > r.period.Since
	return isInPeriod || !r.mayBeMergedSuccess(second)
}

func (r *Runs) mayBeMergedSuccess(second int64) bool {
	return slices.ContainsFunc(r.mergedSuccesses, func(runs v1alpha1.PastRuns) bool {
		return runs.First.Unix() <= second && second <= runs.Last.Unix()
	})
}

// keepsRecordsSince reports whether the lock would have a record if the time of a failed scheduled run had succeeded since.
// The run shows that its time had not succeeded before, so this needs no earlier record.
func (r *Runs) keepsRecordsSince(run *batchv1.Job) bool {
	second := request.WorkTime(run).Unix()
	failed := workload.FinalCondition(run).LastTransitionTime.Time
	if second <= r.period.Dropped || failed.Unix() <= r.restored || r.state.MayHaveDropped(r.workOf(second)) {
		return false
	}
	lastSuccess := r.CronJob.Status.LastSuccessfulTime
	if metav1.IsControlledBy(run, r.CronJob) && (lastSuccess == nil || lastSuccess.Time.Before(failed)) {
		return true
	}
	hasNeverBeenFull := r.state.HasRoomFor(r.workOf(second)) && !r.hasForgotten()
	return hasNeverBeenFull && !failed.Before(lastChangeOfLimit(r.Lock, r.Now))
}

// hasForgotten reports whether a user has made room in the lock's records.
func (r *Runs) hasForgotten() bool {
	return slices.ContainsFunc(r.Lock.Status.RecordedPeriods, func(p v1alpha1.RecordedPeriod) bool { return len(p.Forgotten) > 0 })
}

// lastChangeOfLimit returns a time since which a lock has had its spec.remember.
func lastChangeOfLimit(l *v1alpha1.DistLock, now time.Time) time.Time {
	if l.Generation == 1 {
		return l.CreationTimestamp.Time
	}
	since := now
	for _, m := range l.ManagedFields { // a change takes the field from its other managers, so each of them has written since
		managesLimit := m.FieldsV1 != nil && bytes.Contains(m.FieldsV1.GetRawBytes(), []byte(`"f:remember"`))
		if managesLimit && m.Time != nil && m.Time.Time.Before(since) {
			since = m.Time.Time
		}
	}
	return since
}
