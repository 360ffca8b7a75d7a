// Package evidence says what is known about the work of a CronJob's scheduled times. It does no I/O.
//
// A success counts from any source: a run-once record, a Job or the history. Only the records can show that there was none,
// because Jobs are deleted, and the history is late and limited. Missing work is started without a question, so any doubt makes
// a time Unknown.
package evidence

import (
	"slices"
	"time"

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// State is what is known about the work of one scheduled time.
type State string

// The values of State.
const (
	// Done means that the lock records the work, or that it has succeeded before the lock's records.
	Done State = "Done"
	// InProgress means that a Job for the time has not finished.
	InProgress State = "In progress"
	// Missing means that the lock would have a record of a success, and has none.
	Missing State = "Missing"
	// Unknown is any other case.
	Unknown State = "Unknown"
)

// Finding is a State with its reason.
type Finding struct {
	State State
	// Why is a clause for people.
	Why string
	// Record is the lock's record of work that is Done, or "".
	Record string
	// Job is doing the work or has done it. It is nil if no such Job exists.
	Job *batchv1.Job
}

// Judge says what is known about the work of a time. schedule is today's. If it is nil, only a time whose scheduled run is
// known can be Missing.
func (r *Runs) Judge(at time.Time, schedule cron.Schedule) Finding {
	second := r.keyOf(at)
	s := r.seen[second]
	switch {
	case s.isRecorded && s.nameIsShared && s.success == "":
		return s.unknown("the record may be that of another CronJob with the same " + v1alpha1.OnceAnnotation)
	case s.isRecorded:
		return Finding{State: Done, Why: "the lock has recorded it", Record: r.workOf(second), Job: s.succeeded}
	case s.unfinished != nil:
		return Finding{State: InProgress, Why: "Job/" + s.unfinished.Name + " has not finished", Job: s.unfinished}
	case slices.Contains(r.period.Forgotten, second):
		return Finding{State: Unknown, Why: "it has succeeded, but its record was removed"}
	case s.success != "" && r.wouldHaveRecord(second):
		return Finding{State: Unknown, Why: s.success + ", but the lock has no record of it"}
	case s.success != "":
		return Finding{State: Done, Why: s.success, Job: s.succeeded}
	}
	if doubt := r.doubtAbout(second, schedule); doubt != "" {
		return s.unknown(doubt)
	}
	if s.failure != "" {
		return Finding{State: Missing, Why: s.failure}
	}
	return Finding{State: Missing, Why: "the lock has no record of it"}
}

// doubtAbout returns why a time without a visible success may have succeeded, or "" if it has not.
func (r *Runs) doubtAbout(second int64, schedule cron.Schedule) string {
	s := r.seen[second]
	switch {
	case r.once == "":
		return "the CronJob has no " + v1alpha1.OnceAnnotation
	case r.Lock == nil:
		return "the lock does not exist or cannot be read"
	case r.Lock.Spec.Hub != nil:
		return "only the hub has the records of all clusters"
	case r.Lock.Spec.Remember == 0:
		return "the lock has no spec.remember"
	case s.nameIsShared:
		return "another CronJob had the same " + v1alpha1.OnceAnnotation
	case s.endIsUnknown:
		return "the end of one of its Jobs was not observed"
	case s.failedRun != nil && r.keepsRecordsSince(s.failedRun):
		return ""
	case !r.wouldHaveRecord(second):
		return "the lock's records may not reach back that far"
	case !s.wasScheduled && !r.hadScheduleAt(second, schedule):
		return "the CronJob may have had another schedule or time zone"
	}
	return ""
}

// hadScheduleAt reports whether a time and the known times on both sides of it are on a schedule. Otherwise the work of that
// day or hour may have been done under another time.
func (r *Runs) hadScheduleAt(second int64, schedule cron.Schedule) bool {
	position, isKnown := slices.BinarySearch(r.times, second)
	if schedule == nil || position == 0 {
		return false
	}
	previous := time.Unix(r.times[position-1], 0)
	if schedule.Next(previous).Unix() <= r.completeAfter { // runs in between can have left no trace
		return false
	}
	if isKnown {
		position++
	}
	nextFits := position == len(r.times) || IsOn(schedule, time.Unix(r.times[position], 0))
	return IsOn(schedule, previous) && IsOn(schedule, time.Unix(second, 0)) && nextFits
}

// JudgeInPeriod is Judge for a time that the user has not named. It leaves a time to Kubernetes if that can still start it.
func (r *Runs) JudgeInPeriod(at time.Time, schedule cron.Schedule) Finding {
	found := r.Judge(at, schedule)
	isOpen := found.State == Missing || found.State == Unknown
	if isOpen && r.kubernetesCanStart(at, schedule) {
		return Finding{State: InProgress, Why: "Kubernetes can still start it"}
	}
	return found
}

// kubernetesCanStart reports whether the CronJob controller starts a time once nothing prevents that, such as a suspension or
// concurrencyPolicy. It starts only the latest time that was due.
func (r *Runs) kubernetesCanStart(at time.Time, schedule cron.Schedule) bool {
	next := schedule.Next(at)
	if r.seen[r.keyOf(at)].wasScheduled || (!next.IsZero() && !next.After(r.Now)) {
		return false
	}
	if last := r.CronJob.Status.LastScheduleTime; last != nil && !last.Time.Before(at) {
		return false
	}
	deadline := r.CronJob.Spec.StartingDeadlineSeconds
	return deadline == nil || r.Now.Unix()-at.Unix() <= *deadline
}
