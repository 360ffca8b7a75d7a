package timeline

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/evidence"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

// cronJobFacts says when a CronJob can have had runs that request the lock. The zero value means at any time.
type cronJobFacts struct {
	created time.Time
	// hasLockSince is zero unless the CronJob has had runs without the lock.
	hasLockSince time.Time
	// schedule is nil if the times of its runs can't be computed.
	schedule *cron.SpecSchedule
	// known are its runs that the history, a hold or a Job shows, also before the period.
	known []v1alpha1.PastRuns
	// recorded are the times of its run-once records, in Unix seconds. They can outlast the reruns in the history.
	recorded []int64
}

// describeCronJob takes the known runs of a CronJob, which must include those of existing Jobs and of holds.
func (b *builder) describeCronJob(c *batchv1.CronJob, known []v1alpha1.PastRuns) cronJobFacts {
	facts := cronJobFacts{created: c.CreationTimestamp.Time, hasLockSince: b.adoptionTime(c, known), schedule: scheduleOf(c), known: known}
	mayBeOfAnother := slices.ContainsFunc(known, func(r v1alpha1.PastRuns) bool { return r.Reason == v1alpha1.ReasonOnceNameShared })
	if !mayBeOfAnother {
		facts.recorded = protocol.State{Status: b.Lock.Status}.RecordedTimes(evidence.OnceNameOf(c))
	}
	return facts
}

// hadLockBefore reports whether the CronJob also had runs with the lock before those without it.
func (f cronJobFacts) hadLockBefore() bool {
	return slices.ContainsFunc(f.known, func(r v1alpha1.PastRuns) bool { return r.First.Time.Before(f.hasLockSince.Truncate(time.Minute)) })
}

// adoptionTime returns when a CronJob got the lock, or zero if nothing shows that it has had a run without it. No object
// records that time, so it is the earlier of two upper bounds: the last edit and the first run with the lock.
func (b *builder) adoptionTime(c *batchv1.CronJob, known []v1alpha1.PastRuns) time.Time {
	since := lastLockEdit(c)
	var lastWithout time.Time
	for _, j := range b.RunsWithoutLock(c) {
		lastWithout = laterOf(lastWithout, request.ScheduledTime(j))
	}
	if last := timeOf(c.Status.LastScheduleTime); len(known) == 0 && b.wouldHaveRecorded(last) && last.Before(since) {
		lastWithout = last // its Job is gone
	}
	if lastWithout.IsZero() {
		return time.Time{}
	}
	for _, all := range known {
		r, found := runsSince(all, lastWithout.Add(time.Minute))
		if found && (since.IsZero() || r.First.Time.Before(since)) {
			since = r.First.Time
		}
	}
	return laterOf(since, lastWithout)
}

// wouldHaveRecorded reports whether the history covers a scheduled time, and has no gap there.
func (b *builder) wouldHaveRecorded(at time.Time) bool {
	if b.History == nil || at.Before(timeOf(b.History.RunsRecordedSince)) {
		return false
	}
	return !slices.ContainsFunc(b.runs, func(r v1alpha1.PastRuns) bool {
		return r.Outcome == v1alpha1.OutcomeGap && !at.Before(r.First.Time) && !at.After(r.Last.Time)
	})
}

// lastLockEdit returns when a manager of a CronJob's lock annotation last changed any of its fields, or zero.
func lastLockEdit(c *batchv1.CronJob) (last time.Time) {
	for _, m := range c.ManagedFields {
		if m.FieldsV1 != nil && bytes.Contains(m.FieldsV1.GetRawBytes(), []byte(`"f:`+v1alpha1.LockAnnotation+`"`)) {
			last = laterOf(last, timeOf(m.Time))
		}
	}
	return last
}

// scheduleOf returns the fixed times of a CronJob. It returns nil for @every, and for a schedule that names a time zone itself.
func scheduleOf(c *batchv1.CronJob) *cron.SpecSchedule {
	if strings.Contains(c.Spec.Schedule, "TZ") {
		return nil
	}
	schedule, _ := diagnosis.ScheduleOf(c).(*cron.SpecSchedule)
	return schedule
}

// mayLackRun reports whether a run that is not known may have been due in a period.
func (f cronJobFacts) mayLackRun(from, to time.Time) bool {
	if to.Before(from) {
		return false
	}
	if f.schedule == nil || !f.hadScheduleAt(from) {
		return true
	}
	from = laterOf(from.Truncate(time.Minute).Add(-time.Second), laterOf(f.created, f.hasLockSince))
	for due := f.schedule.Next(from); !due.IsZero() && !due.After(to); due = f.schedule.Next(due) {
		if len(f.known) == 0 || !diagnosis.HasRun(f.known, unknownRun(f.known[0].CronJob, due), false) {
			return true
		}
	}
	return false
}

// hadScheduleAt reports whether the last known run before a time fits the current schedule. Otherwise the schedule has
// changed, or the control plane has another time zone.
func (f cronJobFacts) hadScheduleAt(at time.Time) bool {
	var last time.Time
	for _, r := range f.known {
		if r.First.Time.Before(at) {
			last = laterOf(last, r.Last.Time)
		}
	}
	return last.IsZero() || f.schedule.Next(last.Add(-time.Second)).Equal(last)
}
