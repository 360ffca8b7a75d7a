package diagnosis

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Skipped runs are blamed only on what the history records for the CronJob's last run.
func TestSkipped_Cause(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	hoursAgo := func(n int) metav1.Time { return metav1.NewTime(now.Add(-time.Duration(n) * time.Hour)) }
	skipped := func(cronJob string, cause Cause, at metav1.Time) v1alpha1.PastRuns {
		return v1alpha1.PastRuns{CronJob: cronJob, Outcome: v1alpha1.OutcomeSkipped, Reason: string(cause), Last: at}
	}
	held := skipped("digest", CauseHeld, hoursAgo(3))
	cooldown := skipped("digest", CauseCooldown, hoursAgo(1))
	succeeded := v1alpha1.PastRuns{CronJob: "digest", Outcome: v1alpha1.OutcomeSucceeded, Last: hoursAgo(2)}
	untimed := v1alpha1.DistLockStatus{FencingToken: 7, ClosedSeconds: 22 * 3600}
	timed := untimed
	timed.TokenTimes = []v1alpha1.TokenTime{{FencingToken: 7, Time: hoursAgo(2)}}
	type history = []v1alpha1.PastRuns
	for name, c := range map[string]struct {
		history        history
		status         v1alpha1.DistLockStatus
		noCooldown     bool
		want           string
		advisesWaiting bool
	}{
		"held":                      {history: history{held}, noCooldown: true, want: "was held", advisesWaiting: true},
		"held before a cooldown":    {history: history{held}, status: timed, want: "was held"},
		"paused":                    {history: history{skipped("digest", CausePaused, hoursAgo(1))}, want: "was paused"},
		"at a hub":                  {history: history{skipped("digest", CauseHub, hoursAgo(1))}, want: "was not available"},
		"cooldown":                  {history: history{held, cooldown}, status: timed, want: "was in cooldown. Its current cooldown ends in 20h"},
		"cooldown without a time":   {history: history{cooldown}, status: untimed, want: "ends within 22h"},
		"cooldown has ended":        {history: history{cooldown}, want: "was in cooldown"},
		"no record":                 {status: timed, want: "was not available"},
		"record of earlier runs":    {history: history{held, succeeded}, want: "was not available"},
		"record of another CronJob": {history: history{skipped("other", CauseHeld, hoursAgo(1))}, want: "was not available"},
	} {
		lock := &v1alpha1.DistLock{Spec: v1alpha1.DistLockSpec{MinHoldSeconds: 22 * 3600}, Status: c.status}
		if c.noCooldown {
			lock.Spec.MinHoldSeconds = 0
		}
		u := &Usage{Key: types.NamespacedName{Namespace: "mail", Name: "daily"}, Lock: lock}
		got := u.Skipped(v1alpha1.SkippedRuns{CronJob: "digest", Runs: 1}, c.history, now)
		advisesWaiting := strings.Contains(got.Remedy, v1alpha1.IfHeldAnnotation)
		if !strings.HasSuffix(got.Message, c.want) || advisesWaiting != c.advisesWaiting {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The hold of a rerun is not taken for that of a scheduled run, although its name ends with the same minutes.
func TestCronJobOf_Rerun(t *testing.T) {
	for holder, want := range map[string]string{
		"Job/billing-30064500":             "billing",
		"Job/billing-rerun-x7k2q-30064500": "",
		"Job/billing-rerun-daily-30064500": "billing-rerun-daily",
	} {
		if got := CronJobOf(holder); got != want {
			t.Errorf("%s: got %q, want %q", holder, got, want)
		}
	}
}
