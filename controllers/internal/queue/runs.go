package queue

// This file handles the waiting runs of a CronJob together. It covers only the Jobs that the CronJob has created on
// schedule, and no manual runs.
//
// When a run holds the lock but cannot start in time, it yields, and goes to the end of the queue. The CronJob's other
// waiting runs would each block the lock in the same way, so they go back with it. That is a move (rule: yield). The
// new position is stored only in the holder and in the newest waiting run, as Entry.YieldedAt. Each replica's index
// derives the position of the other runs from those two, so the number of writes does not depend on the backlog.
//
// A run is ungrantable if its lock never grants its request, for example because the lock is missing. The index
// remembers since when, so that the reconciler can fail the run once its CronJob has been corrected (rule: repair).

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
)

// updateMove repositions the runs of a CronJob after an entry, which may be nil, was added, changed or removed. The
// result depends only on the existing Jobs, so that all replicas agree on it.
func (l *lockEntries) updateMove(changed *Entry) {
	if changed == nil || changed.CronJob == "" || changed.YieldedAt == 0 || changed.YieldedAt < l.movedTo[changed.CronJob] {
		return
	}
	var latest int64
	for _, e := range l.byUID {
		if e.CronJob == changed.CronJob && !e.Job.Gone {
			latest = max(latest, e.YieldedAt)
		}
	}
	if latest != l.movedTo[changed.CronJob] {
		l.moveRuns(changed.CronJob, latest)
	}
}

// moveRuns sets the move of all entries of a CronJob, and sorts the queues again. Zero undoes the move.
func (l *lockEntries) moveRuns(cronJob string, to int64) {
	if l.movedTo == nil {
		l.movedTo = map[string]int64{}
	}
	l.movedTo[cronJob] = to
	if to == 0 {
		delete(l.movedTo, cronJob)
	}
	for uid, e := range l.byUID {
		if e.CronJob == cronJob {
			moved := *e
			moved.movedTo = to
			l.byUID[uid] = &moved
		}
	}
	for _, waiters := range [][]*Entry{l.waiting, l.multiLock} {
		for i, e := range waiters {
			waiters[i] = l.byUID[e.UID]
		}
		slices.SortFunc(waiters, (*Entry).compare)
	}
}

// eachWaitingRun calls visit with each waiting run of a CronJob.
func (s *Index) eachWaitingRun(lock types.NamespacedName, visit func(*Entry)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return
	}
	for _, waiters := range [][]*Entry{l.waiting, l.multiLock} {
		for _, e := range waiters {
			if e.CronJob != "" && e.Phase == Waiting {
				visit(e)
			}
		}
	}
}

// NewestRun returns the waiting run of a CronJob that was created last, if there is one. cronJob is a
// protocol.CronJobKey.
func (s *Index) NewestRun(lock types.NamespacedName, cronJob string) (newest Entry, found bool) {
	s.eachWaitingRun(lock, func(e *Entry) {
		if e.CronJob == cronJob && cmp.Or(cmp.Compare(e.Created, newest.Created), e.compare(&newest)) > 0 {
			newest = *e
			found = true
		}
	})
	return newest, found
}

// WaitingRuns returns the waiting runs of a CronJob that have this Entry.PodSpec, and can have no pods.
func (s *Index) WaitingRuns(lock types.NamespacedName, cronJob, podSpec string) (runs []Entry) {
	s.eachWaitingRun(lock, func(e *Entry) {
		if e.CronJob == cronJob && e.PodSpec == podSpec && !e.Job.MayHavePods() {
			runs = append(runs, *e)
		}
	})
	return runs
}

// SetUngrantable records since when a run can't be granted. The zero value means that it can.
func (s *Index) SetUngrantable(lock types.NamespacedName, run types.UID, times Ungrantable) {
	s.change(lock, run, func(e *Entry) { e.Ungrantable = times })
}

// UngrantableRuns returns the waiting runs whose Ungrantable.NextCheck is not after now, and the time of the next check,
// or zero.
func (s *Index) UngrantableRuns(lock types.NamespacedName, now time.Time) (due []Entry, next time.Time) {
	s.eachWaitingRun(lock, func(e *Entry) {
		switch check := e.Ungrantable.NextCheck; {
		case check.IsZero():
		case !check.After(now):
			due = append(due, *e)
		case next.IsZero() || check.Before(next):
			next = check
		}
	})
	return due, next
}

// LongestBacklog returns the greatest number of runs of one CronJob that are waiting without a timeout
// (Entry.InBacklog).
func (s *Index) LongestBacklog(lock types.NamespacedName) (longest int) {
	runs := map[string]int{}
	s.eachWaitingRun(lock, func(e *Entry) {
		if e.InBacklog {
			runs[e.CronJob]++
			longest = max(longest, runs[e.CronJob])
		}
	})
	return longest
}

func (l *lockEntries) noteHeldBack(e *Entry) {
	switch {
	case e.HeldBackRunOf == "" || e.Job.Gone:
		delete(l.heldBack, e.UID)
	case l.heldBack == nil:
		l.heldBack = sets.New(e.UID)
	default:
		l.heldBack.Insert(e.UID)
	}
}

// HeldBackRuns returns, for each CronJob, the Entry.PausedAt of its held-back runs for a lock.
func (s *Index) HeldBackRuns(lock types.NamespacedName) map[types.NamespacedName][]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil || len(l.heldBack) == 0 {
		return nil
	}
	runs := map[types.NamespacedName][]int64{}
	for uid := range l.heldBack {
		e := l.byUID[uid]
		cronJob := types.NamespacedName{Namespace: cmp.Or(e.Namespace, lock.Namespace), Name: e.HeldBackRunOf}
		runs[cronJob] = append(runs[cronJob], e.PausedAt)
	}
	return runs
}
