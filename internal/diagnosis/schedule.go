package diagnosis

import (
	"strings"
	"time"
	_ "time/tzdata" // for spec.timeZone on systems without a zone database, such as Windows

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"
)

// ScheduleOf parses a schedule as the CronJob controller does, or returns nil. Without spec.timeZone, it assumes UTC, and
// disregards a zone in the schedule itself, which only an old CronJob can have.
//
//nolint:forbidigo // a schedule, not a message
func ScheduleOf(c *batchv1.CronJob) cron.Schedule {
	text := c.Spec.Schedule
	if strings.Contains(text, "TZ=") {
		_, text, _ = strings.Cut(text, " ")
	}
	schedule, _ := cron.ParseStandard("TZ=" + ptr.Deref(c.Spec.TimeZone, "UTC") + " " + text) // nil after an error
	return schedule
}

// nextRunBy returns the time by which a CronJob is due again after a given one, or zero if it never is. If only the control
// plane knows its time zone, that is one full interval later.
func nextRunBy(c *batchv1.CronJob, after time.Time) time.Time {
	schedule := ScheduleOf(c)
	if schedule == nil {
		return time.Time{}
	}
	next := schedule.Next(after)
	if next.IsZero() || c.Spec.TimeZone != nil {
		return next
	}
	return after.Add(intervalAt(schedule, after))
}

// intervalAt returns the distance between the scheduled times before and after a given one. There must be a later one.
func intervalAt(schedule cron.Schedule, at time.Time) time.Duration {
	back := time.Minute
	for schedule.Next(at.Add(-back)).After(at) {
		back *= 2
	}
	previous := at.Add(-back)
	next := schedule.Next(previous)
	for !next.IsZero() && !next.After(at) {
		previous, next = next, schedule.Next(next)
	}
	return max(next.Sub(previous), schedule.Next(at).Sub(at))
}
