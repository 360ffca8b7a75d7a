package protocol

// A scheduled time without a record has not succeeded only if the lock would have that record. The records alone cannot show
// this. A rerun can record a time from before the work had its name, and a lock with room may have dropped records before its
// limit was raised. So the lock also stores the recorded period of each name, in which every success has a record.
//
// A period begins when a record is written, and not at that record's scheduled time. No Job for a later time exists by then,
// whichever kind of run has written the record. No grant depends on a period, and a writer that drops the field only ends it.

import (
	"slices"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// The schema's limits on status.recordedPeriods. A lock has at most 100 records of scheduled runs, and so at most that many names.
const (
	maxRecordedPeriods = 100
	maxForgotten       = 10
)

// RecordedPeriod returns the period of a work name. Its times are zero if the lock has none. It shares memory with s.
func (s State) RecordedPeriod(name string) v1alpha1.RecordedPeriod {
	if period := s.findPeriod(name); period != nil {
		return *period
	}
	return v1alpha1.RecordedPeriod{Once: name}
}

// PeriodsToBegin returns the work names that have got a record of a scheduled run since before, and whose period has not begun.
// A member of a hub has no periods, because it lacks the records of the other clusters.
func (s State) PeriodsToBegin(before State) (names []string) {
	if s.Spec.Remember == 0 || slices.Equal(s.Status.Done, before.Status.Done) {
		return nil
	}
	for _, record := range s.Status.Done {
		name, second := splitScheduledWork(record)
		if second != 0 && !before.HasDone(record) && s.RecordedPeriod(name).Since == 0 {
			names = append(names, name)
		}
	}
	return names
}

// BeginPeriods begins the periods of some work names. now is on the API server's clock.
func (s State) BeginPeriods(names []string, now time.Time) State {
	next := s.clone()
	for _, name := range names {
		next.ensurePeriod(name).Since = now.Unix()
	}
	return next
}

// EndInterruptedPeriods ends every period if the lock does not record all its work, because it has a hub or no spec.remember.
func (s State) EndInterruptedPeriods() State {
	hasBegun := func(period v1alpha1.RecordedPeriod) bool { return period.Since != 0 }
	if s.Spec.Remember > 0 || !slices.ContainsFunc(s.Status.RecordedPeriods, hasBegun) {
		return s
	}
	next := s.clone()
	for i := range next.Status.RecordedPeriods {
		next.Status.RecordedPeriods[i].Since = 0
	}
	return next
}

// noteRecorded updates the periods of a clone that has got a record.
func (s *State) noteRecorded(record string) {
	name, second := splitScheduledWork(record)
	if period := s.findPeriod(name); period != nil {
		period.Forgotten = slices.DeleteFunc(period.Forgotten, func(forgotten int64) bool { return forgotten == second })
	}
	isObsolete := func(period v1alpha1.RecordedPeriod) bool {
		return len(period.Forgotten) == 0 && len(s.RecordedTimes(period.Once)) == 0
	}
	if second != 0 {
		s.Status.RecordedPeriods = slices.DeleteFunc(s.Status.RecordedPeriods, isObsolete)
	}
}

// noteDropped updates the periods of a clone in which a record has been displaced.
func (s *State) noteDropped(record string) {
	if name, second := splitScheduledWork(record); second != 0 {
		period := s.ensurePeriod(name)
		period.Dropped = max(period.Dropped, second)
	}
}

// noteForgotten updates the periods of a clone from which a user has removed a record.
func (s *State) noteForgotten(record string) {
	name, second := splitScheduledWork(record)
	if second == 0 {
		return
	}
	period := s.ensurePeriod(name)
	period.Forgotten = append(period.Forgotten, second)
	slices.Sort(period.Forgotten)
	if len(period.Forgotten) > maxForgotten {
		period.Dropped = max(period.Dropped, period.Forgotten[0])
		period.Forgotten = period.Forgotten[1:]
	}
}

func (s State) findPeriod(name string) *v1alpha1.RecordedPeriod {
	for i := range s.Status.RecordedPeriods {
		if s.Status.RecordedPeriods[i].Once == name {
			return &s.Status.RecordedPeriods[i]
		}
	}
	return nil
}

// ensurePeriod returns the entry of a work name in a clone. If the list is full, a new entry displaces the oldest.
func (s *State) ensurePeriod(name string) *v1alpha1.RecordedPeriod {
	if s.findPeriod(name) == nil {
		excess := max(len(s.Status.RecordedPeriods)+1-maxRecordedPeriods, 0)
		s.Status.RecordedPeriods = append(s.Status.RecordedPeriods[excess:], v1alpha1.RecordedPeriod{Once: name})
	}
	return s.findPeriod(name)
}
