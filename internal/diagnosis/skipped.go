package diagnosis

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// longWait is the default threshold of the alert DistLockWaitingLong.
const longWait = 6 * time.Hour

// AlertAfter returns a lock's alert threshold in seconds. It is infinite for "never", and zero without a valid one.
func AlertAfter(l *v1alpha1.DistLock) float64 {
	switch text := l.Annotations[v1alpha1.AlertAfterAnnotation]; text {
	case "":
		return 0
	case "never":
		return math.Inf(1)
	default:
		d, _ := grammar.ParseDuration(text)
		return max(0, d.Seconds())
	}
}

// runName matches the display name of a CronJob's scheduled run.
var runName = regexp.MustCompile(`^Job/(.+)-\d+$`) //nolint:forbidigo // a name, not a message

// CronJobOf returns the CronJob, as in v1alpha1.SkippedRuns, of a holder's display name, or "".
func CronJobOf(holder string) string {
	if found := runName.FindStringSubmatch(holder); found != nil {
		return found[1]
	}
	return ""
}

// SkipsAreProblemUntil returns until when skipped runs are a problem, or zero if they are none. They become one when they
// span the lock's threshold for a long wait. They stay one for the time of two more runs, so that a deleted or suspended
// CronJob is not reported for long.
func SkipsAreProblemUntil(l *v1alpha1.DistLock, s v1alpha1.SkippedRuns) time.Time {
	span := s.Last.Sub(s.First.Time)
	threshold := cmp.Or(AlertAfter(l), longWait.Seconds())
	if s.Ended || s.BehindOwnRun || s.Runs < 2 || span.Seconds() < threshold {
		return time.Time{}
	}
	return s.Last.Add(2*span/time.Duration(s.Runs-1) + 5*time.Minute)
}

// Skipped describes the latest skipped runs of a CronJob.
func (u *Usage) Skipped(s v1alpha1.SkippedRuns) Problem {
	runs := "The last run"
	if s.Runs > 1 {
		runs = fmt.Sprintf("Each of the last %d runs", s.Runs)
	}
	message := fmt.Sprintf("%s of CronJob/%s was skipped, starting at %s, because DistLock %s was held", runs, s.CronJob, TimeText(s.First.Time), u.Key)
	if !s.BehindOwnRun {
		return Problem{RunsSkipped, message, remedy.StopSkipping.Text(u.Key.Namespace, u.Key.Name)}
	}
	// Waiting would only build a backlog behind the CronJob's own run.
	for _, h := range u.state().Status.Holders {
		if run := u.Name(h.Owner, h.Ref); CronJobOf(run) == s.CronJob {
			message += fmt.Sprintf(" by its earlier run %s, which has held it since %s", run, TimeText(h.AcquireTime.Time))
			return Problem{RunsSkipped, message, remedy.EndHungRun.Text(u.Key.Namespace, u.Key.Name, run)}
		}
	}
	return Problem{RunsSkipped, message + " by an earlier run, which has since ended", remedy.DescribeLock.Text(u.Key.Namespace, u.Key.Name)}
}
