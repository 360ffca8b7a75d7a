package diagnosis

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/workload"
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

// ReachesThreshold reports whether work that has made no progress for a period is a problem. alertAfter is a result of
// AlertAfter.
func ReachesThreshold(period time.Duration, alertAfter float64) bool {
	return period.Seconds() >= cmp.Or(alertAfter, longWait.Seconds())
}

// AlertAfterSource returns the lock whose AlertAfter applies to l. That is the parent of a per-key lock without a
// threshold of its own, and otherwise l itself.
func AlertAfterSource(l *v1alpha1.DistLock) types.NamespacedName {
	source := types.NamespacedName{Namespace: l.Namespace, Name: l.Name}
	if parent := protocol.ParentRef(l); parent != nil && AlertAfter(l) == 0 {
		source.Name = parent.Name
	}
	return source
}

// runName matches the display name of a CronJob's scheduled run.
var runName = regexp.MustCompile(`^Job/(.+)-\d+$`) //nolint:forbidigo // a name, not a message

// CronJobOf returns the CronJob, as in v1alpha1.SkippedRuns, of a holder's display name, or "". A rerun is a manual run,
// although its name also ends with a number.
func CronJobOf(holder string) string {
	if found := runName.FindStringSubmatch(holder); found != nil && !workload.IsRerunName(holder) {
		return found[1]
	}
	return ""
}

// SkipsAreProblemUntil returns until when skipped runs are a problem, or zero if they are none. They become one when they
// span the lock's threshold for a long wait. They stay one for the time of two more runs, so that a deleted or suspended
// CronJob is not reported for long. l is the lock that AlertAfterSource names.
func SkipsAreProblemUntil(l *v1alpha1.DistLock, s v1alpha1.SkippedRuns) time.Time {
	span := s.Last.Sub(s.First.Time)
	if s.Ended || s.BehindOwnRun || s.Runs < 2 || !ReachesThreshold(span, AlertAfter(l)) {
		return time.Time{}
	}
	return s.Last.Add(2*span/time.Duration(s.Runs-1) + 5*time.Minute)
}

// Skipped describes the latest skipped runs of a CronJob. history is the lock's record of runs, which has their cause.
func (u *Usage) Skipped(s v1alpha1.SkippedRuns, history []v1alpha1.PastRuns, now time.Time) Problem {
	runs := "The last run"
	because := "because"
	if s.Runs > 1 {
		runs = fmt.Sprintf("Each of the last %d runs", s.Runs)
		because = "most recently because"
	}
	message := fmt.Sprintf("%s of CronJob/%s was skipped, starting at %s, %s DistLock %s was ", runs, s.CronJob, TimeText(s.First.Time), because, u.Key)
	problem := func(state string, advice remedy.Remedy) Problem {
		return Problem{RunsSkipped, message + state, advice.Text(u.Key.Namespace, u.Key.Name)}
	}
	ifBlocked := remedy.StopSkipping
	if u.state().Spec.MinHoldSeconds > 0 { // a waiting run would start after the cooldown, and shift all later runs
		ifBlocked = remedy.DescribeLock
	}
	switch cause := lastSkipCause(history, s.CronJob); {
	case cause == CauseCooldown: // skipping is usually its purpose
		return problem("in cooldown"+u.cooldownLeft(now), remedy.ShortenCooldown)
	case s.BehindOwnRun:
		return u.skippedBehindOwnRun(s, message+"held")
	case cause == CauseHeld:
		return problem("held", ifBlocked)
	case cause == CausePaused:
		return problem("paused", ifBlocked)
	case cause == CauseQueued:
		return problem("serving earlier requests", ifBlocked)
	}
	return problem("not available", remedy.DescribeLock)
}

// lastSkipCause returns why the last recorded run of a CronJob was skipped. It returns "" if that is unknown, or if the
// run was not skipped.
func lastSkipCause(history []v1alpha1.PastRuns, cronJob string) Cause {
	var last v1alpha1.PastRuns
	for _, r := range history {
		if r.CronJob == cronJob && !r.Last.Before(&last.Last) {
			last = r
		}
	}
	if last.Outcome != v1alpha1.OutcomeSkipped {
		return ""
	}
	return Cause(last.Reason)
}

// cooldownLeft returns a further sentence about the end of the lock's current cooldown, or "" if it has none.
func (u *Usage) cooldownLeft(now time.Time) string {
	s := u.state()
	preposition := "within"
	var elapsed time.Duration
	if began := protocol.TimeOfToken(s.Status.TokenTimes, s.Status.FencingToken); !began.IsZero() {
		preposition = "in"
		elapsed = max(0, now.Sub(began))
	}
	left := s.CooldownRemaining(elapsed)
	if left == 0 {
		return ""
	}
	return fmt.Sprintf(". Its current cooldown ends %s %s", preposition, duration.HumanDuration(left))
}

// skippedBehindOwnRun completes the message about runs that an earlier run of their CronJob has blocked.
func (u *Usage) skippedBehindOwnRun(s v1alpha1.SkippedRuns, message string) Problem {
	// Waiting would only build a backlog behind the CronJob's own run.
	for _, h := range u.state().Status.Holders {
		if run := u.Name(h.Owner, h.Ref); CronJobOf(run) == s.CronJob {
			message += fmt.Sprintf(" by its earlier run %s, which has held it since %s", run, TimeText(h.AcquireTime.Time))
			return Problem{RunsSkipped, message, remedy.EndHungRun.Text(u.Key.Namespace, u.Key.Name, run)}
		}
	}
	return Problem{RunsSkipped, message + " by an earlier run, which has since ended", remedy.DescribeLock.Text(u.Key.Namespace, u.Key.Name)}
}
