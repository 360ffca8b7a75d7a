package diagnosis

import (
	"fmt"
	"regexp"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// persistentSkips is how many consecutive runs must be skipped before that is a problem.
const persistentSkips = 3

// runName matches the display name of a CronJob's scheduled run.
var runName = regexp.MustCompile(`^Job/(.+)-\d+$`)

// CronJobOf returns the CronJob, as in v1alpha1.SkippedRuns, of a holder's display name, or "".
func CronJobOf(holder string) string {
	if found := runName.FindStringSubmatch(holder); found != nil {
		return found[1]
	}
	return ""
}

// SkipsAreProblemUntil returns until when skipped runs are a problem, or zero if they are none. That is the
// time of two more runs, so that a deleted or suspended CronJob is not reported for long.
func SkipsAreProblemUntil(s v1alpha1.SkippedRuns) time.Time {
	if s.Ended || s.BehindOwnRun || s.Runs < persistentSkips {
		return time.Time{}
	}
	return s.Last.Add(2*s.Last.Sub(s.First.Time)/time.Duration(s.Runs-1) + 5*time.Minute)
}

// Skipped describes the latest skipped runs of a CronJob.
func (u *Usage) Skipped(s v1alpha1.SkippedRuns) Problem {
	runs := "The last run"
	if s.Runs > 1 {
		runs = fmt.Sprintf("Each of the last %d runs", s.Runs)
	}
	holder := "held"
	if s.BehindOwnRun {
		holder = "held by an earlier run"
	}
	return Problem{
		RunsSkipped, fmt.Sprintf("%s of CronJob/%s was skipped, starting at %s, because DistLock %s was %s", runs, s.CronJob, TimeText(s.First.Time), u.Key, holder),
		remedy.StopSkipping.Text(u.Key.Namespace, u.Key.Name),
	}
}
