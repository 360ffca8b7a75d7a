package diagnosis

import (
	"slices"
	"time"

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
	Busy     State = "Busy"     // it is a parent, and one of its keys has a holder or a waiter
	Cooldown State = "Cooldown" // minHoldSeconds or lockDelaySeconds delays the next grant
	AtHub    State = "AtHub"    // it has no holder in this cluster, and only its hub knows of others
	Unknown  State = "Unknown"  // it is a parent whose keys were not read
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
	// and no pause or stranger.
	Waiting int
	// WaitingSince is when the longest wait began, or zero if no waiter was read.
	WaitingSince time.Time
}

// Summary returns the summary of an existing lock. It finds only the stuck holders whose objects were read.
func (u *Usage) Summary(now time.Time) Summary {
	s := Summary{Usage: u, State: Free, Problems: append(u.Problems(now), u.stuckHolders(now)...)}
	switch {
	case slices.ContainsFunc(s.Problems, func(p Problem) bool { return slices.Contains(blocksGrants, p.Reason) }):
		s.State = Stuck
	case u.Pause() != nil:
		s.State = Paused
	case len(u.Lock.Status.Holders) > 0:
		s.State = Held
	case u.Keys != nil && len(u.Keys.Busy) > 0:
		s.State = Busy
	case u.Lock.Status.ClosedSeconds > 0:
		s.State = Cooldown
	case u.Lock.Spec.PerKey && u.Keys == nil:
		s.State = Unknown
	case u.Lock.Spec.Hub != nil:
		s.State = AtHub
	}
	queue, unqueued := u.Queue()
	s.Waiting = u.countWaiters(queue, unqueued)
	for _, w := range slices.Concat(queue, unqueued) {
		if u.IsPause(w.Waiter) || u.IsStranger(w) {
			continue
		}
		if !w.Since.IsZero() && (s.WaitingSince.IsZero() || w.Arrival().Before(s.WaitingSince)) {
			s.WaitingSince = w.Arrival()
		}
	}
	return s
}

// Waiting returns Summary.Waiting.
func (u *Usage) Waiting() int { return u.countWaiters(u.Queue()) }

func (u *Usage) countWaiters(queue, unqueued []Waiter) int {
	unqueued = slices.DeleteFunc(slices.Clone(unqueued), u.IsStranger)
	count := max(len(queue)+len(unqueued), int(u.Lock.Status.Waiting))
	for _, w := range unqueued {
		if u.IsPause(w.Waiter) {
			count--
		}
	}
	return count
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

// stuckHolders diagnoses the holders whose claims, or whose Jobs and pods, are in the snapshot.
func (u *Usage) stuckHolders(now time.Time) (found []Problem) {
	if u.Lock == nil {
		return nil
	}
	for _, h := range u.Lock.Status.Holders {
		holder := Holder{Lock: u.Key, Hold: h, Held: now.Sub(h.AcquireTime.Time), Job: u.JobOf(h), Claim: u.ClaimOf(h)}
		namespace := protocol.NamespaceOf(h.Ref, u.Key.Namespace)
		isKnownJob := protocol.IsJob(h.Ref) && u.hasJobsOf.Has(namespace) && u.hasPodsOf.Has(namespace)
		if isKnownJob || holder.Claim != nil {
			found = append(found, u.Stuck(holder.WithPods(u.pods[h.Ref.UID]).Blocker(now))...)
		}
	}
	return found
}
