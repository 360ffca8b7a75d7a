package evidence

// A CronJob without spec.timeZone follows the zone of kube-controller-manager, which no object names. Its last scheduled time
// rules out most offsets from UTC. It never proves another zone than UTC, because a moved schedule looks the same.

import (
	"iter"
	"time"

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/internal/diagnosis"
)

const day = 24 * time.Hour

// IsOn reports whether a time is on a schedule with fixed times.
func IsOn(schedule cron.Schedule, at time.Time) bool {
	return schedule.Next(at.Add(-time.Second)).Equal(at)
}

// TimesOn iterates over the times of a schedule in a period, which includes its ends.
func TimesOn(schedule cron.Schedule, since, until time.Time) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		at := schedule.Next(since.Add(-time.Nanosecond))
		for !at.IsZero() && !at.After(until) && yield(at) {
			at = schedule.Next(at)
		}
	}
}

// longestInterval exceeds the time between two runs of any schedule. The longest is that of February 29.
const longestInterval = 9 * 366 * day

// Previous returns the latest time of a schedule that is not after a given one, or zero.
func Previous(schedule cron.Schedule, at time.Time) (previous time.Time) {
	for back := time.Minute; previous.IsZero() && back < 2*longestInterval; back *= 2 {
		for due := range TimesOn(schedule, at.Add(-back), at) {
			previous = due
		}
	}
	return previous
}

// FixedSchedule returns a CronJob's schedule, or nil if it has no fixed times, as with @every. zone applies if the CronJob has no
// spec.timeZone. If it is empty too, the schedule is in UTC.
func FixedSchedule(cronJob *batchv1.CronJob, zone string) *cron.SpecSchedule {
	zoned := *cronJob
	if zoned.Spec.TimeZone == nil && zone != "" {
		zoned.Spec.TimeZone = &zone
	}
	schedule, _ := diagnosis.ScheduleOf(&zoned).(*cron.SpecSchedule)
	return schedule
}

// FitsLastRun reports whether a CronJob's last scheduled time, if it has one, is on a schedule.
func FitsLastRun(cronJob *batchv1.CronJob, schedule cron.Schedule) bool {
	last := cronJob.Status.LastScheduleTime
	return last == nil || IsOn(schedule, last.Time)
}

// possibleSchedules iterates over the schedule of a CronJob without a zone at each offset that fits its last run. UTC comes first.
func possibleSchedules(cronJob *batchv1.CronJob) iter.Seq[*cron.SpecSchedule] {
	const step, westmost, eastmost = 15 * time.Minute, -12 * time.Hour, 14 * time.Hour
	offsets := []time.Duration{0}
	for offset := westmost; offset <= eastmost; offset += step {
		if offset != 0 {
			offsets = append(offsets, offset)
		}
	}
	return func(yield func(*cron.SpecSchedule) bool) {
		inUTC := FixedSchedule(cronJob, "")
		if inUTC == nil {
			return
		}
		for _, offset := range offsets {
			shifted := *inUTC
			shifted.Location = time.FixedZone("", int(offset.Seconds()))
			if FitsLastRun(cronJob, &shifted) && !yield(&shifted) {
				return
			}
		}
	}
}

// LeavesOnlyUTC reports whether a CronJob without a zone has had the times of UTC in a period: UTC fits its last run, and no
// other offset that fits gives other times. The schedule must have fixed times.
func LeavesOnlyUTC(cronJob *batchv1.CronJob, since, until time.Time) bool {
	inUTC := FixedSchedule(cronJob, "")
	if !FitsLastRun(cronJob, inUTC) {
		return false
	}
	if cycle := cycleOf(inUTC); cycle > 0 && until.Sub(since) > cycle {
		until = since.Add(cycle)
	}
	for other := range possibleSchedules(cronJob) {
		if !hasTimesOf(other, inUTC, since, until) || !hasTimesOf(inUTC, other, since, until) {
			return false
		}
	}
	return true
}

func hasTimesOf(schedule, other cron.Schedule, since, until time.Time) bool {
	for at := range TimesOn(other, since, until) {
		if !IsOn(schedule, at) {
			return false
		}
	}
	return true
}

// cycleOf returns the time after which a schedule repeats itself at a fixed offset, or zero if that is more than a day.
func cycleOf(s *cron.SpecSchedule) time.Duration {
	hasAll := func(bits uint64, first, last uint) bool {
		all := uint64(1)<<(last+1) - uint64(1)<<first
		return bits&all == all
	}
	switch {
	case !hasAll(s.Dom, 1, 31) || !hasAll(s.Month, 1, 12) || !hasAll(s.Dow, 0, 6):
		return 0
	case hasAll(s.Hour, 0, 23):
		return time.Hour
	}
	return day
}

// ScheduleThrough returns today's schedule in a zone that fits a known time, or nil if there is none. zone is as in FixedSchedule.
// Use it to judge that time, and not to find others.
func ScheduleThrough(cronJob *batchv1.CronJob, zone string, known time.Time) cron.Schedule {
	stated := FixedSchedule(cronJob, zone)
	if stated != nil && (cronJob.Spec.TimeZone != nil || (zone != "" && IsOn(stated, known))) {
		return stated
	}
	for schedule := range possibleSchedules(cronJob) {
		if IsOn(schedule, known) {
			return schedule
		}
	}
	return nil
}

// NextRun returns when a CronJob is first due after a time, or zero if it never is. Without a zone, it assumes the first offset
// that fits the last run. zone is as in FixedSchedule.
func NextRun(cronJob *batchv1.CronJob, zone string, after time.Time) time.Time {
	switch schedule := diagnosis.ScheduleOf(cronJob).(type) {
	case nil:
		return time.Time{}
	case cron.ConstantDelaySchedule:
		last := cronJob.CreationTimestamp.Time
		if cronJob.Status.LastScheduleTime != nil {
			last = cronJob.Status.LastScheduleTime.Time
		}
		return last.Add(after.Sub(last).Truncate(schedule.Delay) + schedule.Delay)
	}
	if cronJob.Spec.TimeZone == nil && zone == "" {
		for schedule := range possibleSchedules(cronJob) {
			return schedule.Next(after)
		}
	}
	return FixedSchedule(cronJob, zone).Next(after)
}
