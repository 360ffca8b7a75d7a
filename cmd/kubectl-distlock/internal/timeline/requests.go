package timeline

import (
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// removeUnusedGrants removes the last grant of each outdated Job, which has failed instead of using it.
func (b *builder) removeUnusedGrants() {
	lastUsed := map[string]int64{}
	for _, j := range b.Jobs {
		if outcome := workload.FinalCondition(j); outcome != nil && outcome.Reason == v1alpha1.ReasonOutdated {
			lastUsed[b.ObjectName("Job", j)] = workload.Token(j)
		}
	}
	b.removeEntries(func(e Entry) bool {
		token, isOutdated := lastUsed[e.Holder]
		return isOutdated && e.Token > token && e.State != Holding
	})
}

// addJob adds the wait and the hold that a Job records.
func (b *builder) addJob(j *batchv1.Job) {
	holder, since := b.ObjectName("Job", j), request.FromJob(j).Since
	outcome := ptr.Deref(workload.FinalCondition(j), batchv1.JobCondition{})
	finished, ending := outcome.LastTransitionTime.Time, protocol.EndingOf(outcome.Reason)
	token := workload.Token(j)
	e := b.find(holder, token)
	_, holds := b.holders[protocol.JobOwner(j.Name, j.UID)]
	switch {
	case ending.IsWithoutGrant():
		b.entries = append(b.entries, Entry{Holder: holder, State: State(ending), WaitingSince: since, Until: finished})
		if ending == protocol.GaveUp {
			b.entries[len(b.entries)-1].Outcome = workload.OutcomeOf(j)
		}
		return
	case !holds && workload.IsWaiting(j):
		b.entries = append(b.entries, Entry{Holder: holder, State: Waiting, WaitingSince: since}) // perhaps once more, after a revocation
		return
	case e != nil:
	case holds: // the grant is not applied yet
		return
	case token == 0 || j.Status.StartTime == nil:
		return
	default:
		w := protocol.JobRequest(b.Lock.Spec, j)
		b.entries = append(b.entries, Entry{Holder: holder, State: Unknown, HeldSince: j.Status.StartTime.Time, Token: token, Mode: w.Mode})
		e = &b.entries[len(b.entries)-1]
	}
	if e.WaitingSince.IsZero() && e.HeldSince.Sub(since) >= time.Second {
		e.WaitingSince = since
	}
	e.mayHaveWaited = false
	if e.State == Unknown && !finished.IsZero() {
		e.State = State(ending)
		e.Until = finished
	}
	if started := timeOf(j.Status.StartTime); started.Sub(e.HeldSince) >= minExplainedDelay {
		e.StartedAt = started
	}
	e.FinishedAt = timeOf(diagnosis.FinishedLongBefore(j, e.end(b.now)))
}

// modes returns Timeline.modes.
func (b *builder) modes() map[string]v1alpha1.Mode {
	modes := map[string]v1alpha1.Mode{}
	for _, j := range b.Jobs {
		modes[b.ObjectName("Job", j)] = protocol.JobRequest(b.Lock.Spec, j).Mode
	}
	for _, c := range b.Claims {
		modes[b.ObjectName("LockClaim", c)] = protocol.ClaimRequest(b.Lock.Spec, c).Mode
	}
	return modes
}

// otherLocks returns Timeline.otherLocks.
func (b *builder) otherLocks() map[string][]string {
	others := map[string][]string{}
	for _, j := range b.Jobs {
		if locks := workload.LockNamedBy(j); protocol.IsMultiLock(locks) {
			others[b.ObjectName("Job", j)] = slices.DeleteFunc(protocol.LockNames(locks), func(name string) bool { return name == b.Lock.Name })
		}
	}
	return others
}

// namedPauses returns Timeline.namedPauses.
func (b *builder) namedPauses() map[string]string {
	named := map[string]string{}
	for _, j := range b.Jobs {
		if pause := protocol.NamedPause(request.FromJob(j)); pause != "" {
			named[b.ObjectName("Job", j)] = attribution.HistoryNameOf("", protocol.ClaimRef(pause, ""))
		}
	}
	return named
}

// addUnguarded adds the Jobs that ran without passing the gate.
func (b *builder) addUnguarded() {
	for _, j := range b.Unguarded {
		if j.Status.StartTime != nil && !workload.IsWaiting(j) {
			until := ptr.Deref(workload.FinalCondition(j), batchv1.JobCondition{}).LastTransitionTime.Time
			b.entries = append(b.entries, Entry{Holder: b.ObjectName("Job", j), State: Unguarded, HeldSince: j.Status.StartTime.Time, Until: until})
		}
	}
}

// addClaim adds a waiting claim. Holders have already been added.
func (b *builder) addClaim(c *v1alpha1.LockClaim) {
	holder, since := b.ObjectName("LockClaim", c), lockclaim.Arrival(c)
	if token, holds := b.holders[protocol.ClaimOwner(c.UID)]; holds {
		e := b.find(holder, token)
		if e == nil || e.State != Holding {
			return
		}
		e.mayHaveWaited = false
		if e.WaitingSince.IsZero() && e.HeldSince.Sub(since) >= time.Second {
			e.WaitingSince = since
		}
		return
	}
	if lockclaim.HasGivenUp(c) {
		ended := lockclaim.Condition(c)
		e := Entry{Holder: holder, State: State(protocol.EndingOf(ended.Reason)), WaitingSince: since, Until: ended.LastTransitionTime.Time}
		if ended.Reason == v1alpha1.ReasonWaitTimeout { // the condition was False before, so its time is older
			e.Until = c.CreationTimestamp.Add(request.FromClaim(c).Timeout)
		}
		b.entries = append(b.entries, e)
	}
	if lockclaim.IsWaiting(c) {
		b.entries = append(b.entries, Entry{Holder: holder, State: Waiting, WaitingSince: since, Attribution: lockclaim.AttributionOf(c)})
	}
}
