package reconciler

import (
	"context"
	"slices"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/serverclock"
)

// loadCooldownAge loads the age of the lock's cooldown, and the times of its tokens.
func (l *loader) loadCooldownAge(ctx context.Context) {
	l.Observed.TokenTimes = l.tracker.TokenTimes(l.Lock.UID)
	if l.Lock.Status.ClosedSeconds > 0 {
		l.backdate(ctx, l.Lock.Status.FencingToken, time.Time{})
	}
	l.Observed.CooldownAge = l.tracker.CooldownAge(l.Lock.UID)
}

// startTimeOf returns a time shortly after the grant of a hold whose Job has started, and otherwise the zero time. Each
// resume resets the Job's start time.
func (l *loader) startTimeOf(h v1alpha1.Hold) time.Time {
	if h.Ref == nil || l.Jobs[h.Ref.UID] == nil {
		return time.Time{}
	}
	job := l.Jobs[h.Ref.UID]
	if state := jobstate.Of(job); !state.Started || !state.WasResumedFor(h) {
		return time.Time{}
	}
	return job.Status.StartTime.Add(time.Second) // it is truncated
}

// backdate finds the age of a token that was issued before this replica started, from its stored time or else from
// start, which may be zero. After a failure the token appears younger, so no limit ends early.
func (l *loader) backdate(ctx context.Context, token int64, start time.Time) {
	if stored := protocol.TimeOfToken(l.Observed.TokenTimes, token); !stored.IsZero() {
		start = stored
	}
	if start.IsZero() || !l.tracker.MissedStart(l.Lock.UID, token) {
		return
	}
	now, err := l.server.Time(ctx)
	if err != nil {
		log.FromContext(ctx).Error(err, "can't determine the age of a hold or cooldown; retrying soon")
		l.recheckAfter(PollInterval)
		return
	}
	l.learned.ages = append(l.learned.ages, tokenAge{l.Lock.UID, protocol.TokenAge{Token: token, Age: now.Sub(start)}})
	l.flush()
}

// addTokenTimes adds the times that a later replica needs to a decided state, and returns when more are due. A failure
// does not delay the decision.
func addTokenTimes(ctx context.Context, server *serverclock.Clock, s *snapshot, next protocol.State) (protocol.State, time.Duration) {
	times := slices.Clone(s.Observed.TokenTimes)
	due, after := next.TokensWithoutTime(s.State, s.Observed)
	if len(due) == 0 {
		return next.WithTokenTimes(s.State, times), after
	}
	now, err := server.Ask(ctx)
	if err != nil {
		log.FromContext(ctx).Error(err, "can't store the start of a hold or cooldown; retrying soon")
		return next, PollInterval
	}
	for _, token := range due {
		times = append(times, token.TimeAt(now))
	}
	return next.WithTokenTimes(s.State, times), after
}
