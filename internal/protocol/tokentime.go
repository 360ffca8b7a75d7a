package protocol

import (
	"cmp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A replica measures holds and cooldowns on its monotonic clock. For those that began before it started, it needs a
// stored time, or each restart would begin maxHoldSeconds and the cooldown again. acquireTime can't serve, because a
// client with a slow clock would get its hold revoked early.
//
// So the controller stores when a token was issued, on the API server's clock, in status.tokenTimes. It does so only
// for maxHoldSeconds, or for a cooldown or minHoldSeconds that exceeds storeTimeAfter. It stores the time with a
// cooldown that it starts, and otherwise after storeTimeAfter. That costs one GET /version, and at most one write to
// the lock. A started Job needs no entry, because its status has a start time.

// storeTimeAfter is how long a token can lack its time. Shorter holds therefore cost no write.
const storeTimeAfter = 5 * time.Second

// LimitsHolds reports whether a decision depends on how long a hold has lasted.
func (s State) LimitsHolds() bool {
	return s.Spec.MaxHoldSeconds != nil || outlastsDelay(s.Spec.MinHoldSeconds)
}

func outlastsDelay(seconds int32) bool { return time.Duration(seconds)*time.Second > storeTimeAfter }

// CurrentTokens returns the tokens of a lock's holds and of its cooldown.
func CurrentTokens(status v1alpha1.DistLockStatus) (tokens []int64) {
	for _, h := range status.Holders {
		tokens = append(tokens, h.FencingToken)
	}
	if status.ClosedSeconds > 0 {
		tokens = append(tokens, status.FencingToken)
	}
	return tokens
}

// CurrentTimes returns the earliest of the given times for each of CurrentTokens, ordered by token.
func CurrentTimes(status v1alpha1.DistLockStatus, times ...[]v1alpha1.TokenTime) []v1alpha1.TokenTime {
	all := slices.Concat(times...)
	if len(all) == 0 {
		return nil
	}
	tokens := CurrentTokens(status)
	all = slices.DeleteFunc(all, func(t v1alpha1.TokenTime) bool { return !slices.Contains(tokens, t.FencingToken) })
	slices.SortFunc(all, func(a, b v1alpha1.TokenTime) int {
		return cmp.Or(cmp.Compare(a.FencingToken, b.FencingToken), a.Time.Compare(b.Time.Time))
	})
	return slices.CompactFunc(all, func(a, b v1alpha1.TokenTime) bool { return a.FencingToken == b.FencingToken })
}

// TimeOfToken returns the time of a token, or the zero time.
func TimeOfToken(times []v1alpha1.TokenTime, token int64) time.Time {
	if i := slices.IndexFunc(times, func(t v1alpha1.TokenTime) bool { return t.FencingToken == token }); i >= 0 {
		return times[i].Time.Time
	}
	return time.Time{}
}

// TokenAge is a lower bound of the time since a token was issued.
type TokenAge struct {
	Token int64
	Age   time.Duration
}

// TimeAt returns a time that is not before the token was issued. serverTime is in whole seconds, and must have been
// requested after the age was measured.
func (a TokenAge) TimeAt(serverTime time.Time) v1alpha1.TokenTime {
	issued := serverTime.Add(time.Second - a.Age.Truncate(time.Second))
	return v1alpha1.TokenTime{FencingToken: a.Token, Time: metav1.NewTime(issued)}
}

// TokensWithoutTime returns the tokens whose time must be stored with s, which was decided from before and o. It also
// returns when the next one is due, or zero.
func (s State) TokensWithoutTime(before State, o Observed) (due []TokenAge, next time.Duration) {
	add := func(token int64, age, delay time.Duration) {
		switch {
		case !TimeOfToken(o.TokenTimes, token).IsZero():
		case age >= delay:
			due = append(due, TokenAge{token, age})
		default:
			next = Soonest(next, delay-age)
		}
	}
	for _, h := range s.Status.Holders {
		var f HoldFacts
		if was, _ := before.Hold(h.Owner); was.FencingToken == h.FencingToken {
			f = o.Holds[h.Owner]
		}
		mayExceedMax := s.Spec.MaxHoldSeconds != nil && h.RevokeTime == nil
		limited := mayExceedMax || outlastsDelay(s.Spec.MinHoldSeconds)
		if limited && !f.Idle && f.StartTime.IsZero() {
			add(h.FencingToken, f.Held, storeTimeAfter)
		}
	}
	switch {
	case !outlastsDelay(s.Status.ClosedSeconds):
	case s.Status.FencingToken != before.Status.FencingToken: // this write starts the cooldown
		add(s.Status.FencingToken, 0, 0)
	default:
		add(s.Status.FencingToken, o.CooldownAge, storeTimeAfter)
	}
	return due, next
}

// WithTokenTimes returns s, which was decided from before, with the times of its current tokens. Obsolete entries are
// removed only by a write that is needed anyway.
func (s State) WithTokenTimes(before State, times []v1alpha1.TokenTime) State {
	times = CurrentTimes(s.Status, times)
	isNew := func(t v1alpha1.TokenTime) bool {
		return !TimeOfToken(s.Status.TokenTimes, t.FencingToken).Equal(t.Time.Time)
	}
	hasObsolete := len(s.Status.TokenTimes) > len(times)
	if !slices.ContainsFunc(times, isNew) && (!hasObsolete || !s.Differs(before)) {
		return s
	}
	next := s.clone()
	next.Status.TokenTimes = times
	return next
}
