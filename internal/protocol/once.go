package protocol

// Run-once work is named work that must not be repeated after it has succeeded (rule: once). The lock records the names
// in status.done, and a request for recorded work gives up. Shared holders could do the same work concurrently, before
// either has recorded it, so Decide also defers such duplicates.

import (
	"slices"
	"strconv"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
)

// WorkNameRule describes the names that IsWorkName accepts.
const WorkNameRule = grammar.WorkNameRule

// IsWorkName reports whether name is valid for run-once work.
func IsWorkName(name string) bool { return grammar.IsWorkName(name) }

// HasDone reports whether the lock remembers that this work has succeeded.
func (s State) HasDone(work string) bool { return work != "" && slices.Contains(s.Status.Done, work) }

// maxDone is the greatest value of spec.remember.
const maxDone = 100

// Remember records successful work, if the lock has spec.remember. Call it in the write that ends the work's hold, so
// that the next holder sees the record. Named work and CronJob ticks are counted separately, so neither evicts the
// other.
//
// For a hub lock, the hub records the work of all clusters. The local lock also records this cluster's work, because a
// hub outage can outlast the Job.
func (s State) Remember(work string) State {
	most := s.recordLimit()
	if work == "" || most == 0 || s.HasDone(work) {
		return s
	}
	next := s.clone()
	for {
		records := next.recordsOfKind(work)
		if len(records) < most {
			break
		}
		dropped := firstToDrop(records)
		next.Status.Done = slices.DeleteFunc(next.Status.Done, func(done string) bool { return done == dropped })
		next.noteDropped(dropped)
	}
	next.Status.Done = append(next.Status.Done, work)
	next.noteRecorded(work)
	return next
}

// recordsOfKind returns the records that share their limit with work, from the oldest.
func (s State) recordsOfKind(work string) []string {
	return slices.DeleteFunc(slices.Clone(s.Status.Done), func(done string) bool { return isScheduledWork(done) != isScheduledWork(work) })
}

// firstToDrop returns the oldest record, unless a rerun has recorded an earlier time of the same work since.
func firstToDrop(records []string) string {
	dropped := records[0]
	for _, record := range records[1:] {
		if isEarlierRun(record, dropped) {
			dropped = record
		}
	}
	return dropped
}

// MayHaveDropped reports whether the order of the records suggests that the lock has dropped that of a scheduled run: its
// records of scheduled runs are full, and the oldest one with the same work name is not for an earlier time. False is no
// proof, because spec.remember may have been raised, and a rerun may have written that oldest record.
func (s State) MayHaveDropped(work string) bool {
	records := s.recordsOfKind(work)
	if len(records) == 0 || s.HasRoomFor(work) {
		return false
	}
	name, _ := splitScheduledWork(work)
	oldest := slices.IndexFunc(records, func(record string) bool { return strings.HasPrefix(record, name+"@") })
	return oldest < 0 || !isEarlierRun(records[oldest], work)
}

// HasRoomFor reports whether the lock could record work without dropping a record.
func (s State) HasRoomFor(work string) bool { return len(s.recordsOfKind(work)) < s.recordLimit() }

// RecordedTimes returns the scheduled times that have a record with a work name, in Unix seconds and in no particular order.
func (s State) RecordedTimes(name string) (seconds []int64) {
	for _, record := range s.Status.Done {
		if nameOfRecord, second := splitScheduledWork(record); nameOfRecord == name && second != 0 {
			seconds = append(seconds, second)
		}
	}
	return seconds
}

// isEarlierRun reports whether a and b are scheduled runs with one work name, and a has the earlier time.
func isEarlierRun(a, b string) bool {
	nameOfA, secondOfA := splitScheduledWork(a)
	nameOfB, secondOfB := splitScheduledWork(b)
	return nameOfA == nameOfB && secondOfA < secondOfB
}

// splitScheduledWork returns the work name and the Unix time of a scheduled run. The time is zero for named work.
func splitScheduledWork(work string) (name string, second int64) {
	name, text, _ := strings.Cut(work, "@")
	second, _ = strconv.ParseInt(text, 10, 64)
	return name, second
}

// recordLimit returns how many records of each kind the lock keeps.
func (s State) recordLimit() int {
	if s.Spec.Hub != nil {
		return maxDone
	}
	return int(s.Spec.Remember)
}

// Forget removes the record of one piece of work, so that it can run again.
func (s State) Forget(work string) State {
	next := s.clone()
	next.Status.Done = slices.DeleteFunc(next.Status.Done, func(done string) bool { return done == work })
	if s.HasDone(work) {
		next.noteForgotten(work)
	}
	return next
}

// isScheduledWork reports whether work is one scheduled run of a CronJob (see request.FromJob).
func isScheduledWork(work string) bool { return strings.Contains(work, "@") }

// sharesWork reports whether a Shared request could run the same run-once work concurrently with another.
func (r Request) sharesWork() bool { return r.Once != "" && r.Mode == v1alpha1.Shared }

// deferDuplicates defers each Shared request whose work a holder or an earlier Shared request is
// doing (rule: once). For a hub lock, the hub does this.
func (s State) deferDuplicates(ordered []Request, holds map[string]HoldFacts) []Request {
	if s.Spec.Hub != nil || s.Missing || !slices.ContainsFunc(ordered, Request.sharesWork) {
		return ordered
	}
	taken := map[string]bool{}
	for _, h := range s.Status.Holders {
		if h.Mode == v1alpha1.Shared {
			taken[holds[h.Owner].Work] = true
		}
	}
	ordered = slices.Clone(ordered)
	for i, r := range ordered {
		neverStarts := s.ExceedsCapacity(r.Waiter) && !r.Running
		skipped := r.Ineligible || r.Deferred != ""
		if !r.sharesWork() || skipped || neverStarts {
			continue
		}
		if taken[r.Once] && !r.Running {
			ordered[i].Deferred = "an earlier request is doing the work " + r.Once
		}
		taken[r.Once] = true
	}
	return ordered
}
