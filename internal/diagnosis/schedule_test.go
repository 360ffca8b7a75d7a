package diagnosis

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
)

// A CronJob is due at its next scheduled time. Without a time zone, it is due after the interval that it is in.
func TestNextRunBy_Schedules(t *testing.T) {
	thursday := time.Date(2026, time.January, 8, 10, 0, 0, 0, time.UTC)
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		schedule    string
		zone        *string
		after, want time.Duration // from Thursday; want is zero for never
	}{
		"known zone":           {schedule: "0 12 * * *", zone: new("Europe/Berlin"), want: time.Hour},
		"unknown zone":         {schedule: "0 12 * * *", want: day},
		"zone in the schedule": {schedule: "CRON_TZ=Asia/Tokyo 0 12 * * *", want: day},
		"on a weekday":         {schedule: "0 9 * * 1-5", want: day},
		"before a weekend":     {schedule: "0 9 * * 1-5", after: day, want: 4 * day},
		"every":                {schedule: "@every 90m", want: 90 * time.Minute},
		"never":                {schedule: "0 0 30 2 *"},
		"unreadable":           {schedule: "TZ=x"},
	} {
		got := nextRunBy(&batchv1.CronJob{Spec: batchv1.CronJobSpec{Schedule: c.schedule, TimeZone: c.zone}}, thursday.Add(c.after))
		if got.IsZero() != (c.want == 0) || c.want != 0 && got.Sub(thursday) != c.want {
			t.Errorf("%s: got %s, want %s after %s", name, got, c.want, thursday)
		}
	}
}
