package evidence

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// zoneless returns a CronJob whose last run was some time after birth, or that has had none if that time is zero.
func zoneless(schedule string, lastRun time.Duration) *batchv1.CronJob {
	cronJob := &batchv1.CronJob{Spec: batchv1.CronJobSpec{Schedule: schedule}}
	if lastRun > 0 {
		cronJob.Status.LastScheduleTime = new(metav1.NewTime(birth.Add(lastRun)))
	}
	return cronJob
}

// A CronJob needs no zone only if no other offset explains its last run and gives other times.
func TestLeavesOnlyUTC_Schedules(t *testing.T) {
	for name, c := range map[string]struct {
		cronJob *batchv1.CronJob
		want    bool
	}{
		"daily in UTC":                  {cronJob: zoneless("0 3 * * *", 3*time.Hour), want: true},
		"daily in another zone":         {cronJob: zoneless("0 3 * * *", 2*time.Hour)},
		"daily without a run":           {cronJob: zoneless("0 3 * * *", 0)},
		"two times that look alike":     {cronJob: zoneless("0 3,9 * * *", 3*time.Hour)},
		"hourly":                        {cronJob: zoneless("0 * * * *", 3*time.Hour), want: true},
		"hourly without a run":          {cronJob: zoneless("0 * * * *", 0)},
		"hourly on weekdays":            {cronJob: zoneless("0 * * * 1-5", 12*time.Hour)},
		"each minute, in whatever zone": {cronJob: zoneless("* * * * *", 0), want: true},
	} {
		if got := LeavesOnlyUTC(c.cronJob, birth, birth.Add(7*day)); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// The previous time is found at any distance, and there is none for a schedule that is never due.
func TestPrevious_Distances(t *testing.T) {
	for schedule, want := range map[string]time.Time{
		"* * * * *":  birth,
		"0 3 * * *":  birth.Add(-21 * time.Hour),
		"0 0 29 2 *": time.Date(2024, time.February, 29, 0, 0, 0, 0, time.UTC),
		"0 0 30 2 *": {},
	} {
		if got := Previous(FixedSchedule(zoneless(schedule, 0), ""), birth.Add(time.Second)); !got.Equal(want) {
			t.Errorf("%s: got %s", schedule, got)
		}
	}
}

// Without a zone, the next run follows from the last one.
func TestNextRun_WithoutZone(t *testing.T) {
	for schedule, want := range map[string]time.Duration{"0 3 * * *": 25 * time.Hour, "@every 7h": 15 * time.Hour} {
		if got := NextRun(zoneless(schedule, time.Hour), "", birth.Add(12*time.Hour)); !got.Equal(birth.Add(want)) {
			t.Errorf("%s: got %s", schedule, got)
		}
	}
}
