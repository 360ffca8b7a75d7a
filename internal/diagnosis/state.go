package diagnosis

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// State summarizes a lock in one word.
type State string

// The values of State, in order of precedence.
const (
	Stuck    State = "Stuck"    // it needs an intervention before it is granted again
	Paused   State = "Paused"   // see Usage.Pause
	Held     State = "Held"     // it has a holder
	Cooldown State = "Cooldown" // minHoldSeconds or lockDelaySeconds delays the next grant
	Free     State = "Free"
)

// blocksGrants has the reasons of the problems that make a lock Stuck.
var blocksGrants = []string{HolderStuck, WaitCycle, ControllerStalled, LockDeleted, TokensExhausted, HubUnavailable, HubRejected}

// Summary is the row of an existing lock in an overview.
type Summary struct {
	*Usage
	State    State
	Problems []Problem
	// Waiting is the number of waiters. Unlike status.waiting, it includes those without a queue position that were read,
	// and no pause.
	Waiting int
	// WaitingSince is when the longest wait began, or zero if no waiter was read.
	WaitingSince time.Time
}

// Summary returns the summary of an existing lock. It finds stuck holders only if the snapshot has pods.
func (u *Usage) Summary(now time.Time) Summary {
	s := Summary{Usage: u, State: Free, Problems: append(u.Problems(now), u.stuckHolders(now)...)}
	switch {
	case slices.ContainsFunc(s.Problems, func(p Problem) bool { return slices.Contains(blocksGrants, p.Reason) }):
		s.State = Stuck
	case u.Pause() != nil:
		s.State = Paused
	case len(u.Lock.Status.Holders) > 0:
		s.State = Held
	case u.Lock.Status.ClosedSeconds > 0:
		s.State = Cooldown
	}
	queue, unqueued := u.Queue()
	s.Waiting = max(len(queue)+len(unqueued), int(u.Lock.Status.Waiting))
	for _, w := range slices.Concat(queue, unqueued) {
		if u.IsPause(w.Waiter) {
			s.Waiting--
			continue
		}
		if !w.Since.IsZero() && (s.WaitingSince.IsZero() || w.Arrival().Before(s.WaitingSince)) {
			s.WaitingSince = w.Arrival()
		}
	}
	return s
}

// Overview summarizes locks, in the order of ProblemsFirst.
func (all Usages) Overview(locks []*v1alpha1.DistLock, now time.Time) []Summary {
	summaries := make([]Summary, len(locks))
	for i, l := range locks {
		summaries[i] = all.Of(l).Summary(now)
	}
	return ProblemsFirst(summaries)
}

// ProblemsFirst returns the summaries with problems, followed by the others. The order is otherwise kept.
func ProblemsFirst(summaries []Summary) []Summary {
	var troubled, healthy []Summary
	for _, s := range summaries {
		if len(s.Problems) > 0 {
			troubled = append(troubled, s)
		} else {
			healthy = append(healthy, s)
		}
	}
	return append(troubled, healthy...)
}

// stuckHolders diagnoses the holders from the snapshot, except for Jobs in other namespaces, whose pods it may lack.
func (u *Usage) stuckHolders(now time.Time) (found []Problem) {
	if u.pods == nil || u.Lock == nil {
		return nil
	}
	for _, h := range u.Lock.Status.Holders {
		if h.Ref == nil || protocol.NamespaceOf(h.Ref, "") != "" {
			continue
		}
		holder := Holder{Lock: u.Key, Hold: h, Held: now.Sub(h.AcquireTime.Time), Claim: u.claims[h.Ref.UID], ClaimDeleted: u.IsClaimGone(h)}
		if i := slices.IndexFunc(u.Jobs, func(j *batchv1.Job) bool { return j.UID == h.Ref.UID }); i >= 0 {
			holder.Job = u.Jobs[i]
		}
		found = append(found, u.Stuck(holder.WithPods(u.pods[h.Ref.UID]).Blocker(now))...)
	}
	return found
}
