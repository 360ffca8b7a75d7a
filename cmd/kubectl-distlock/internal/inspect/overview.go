package inspect

import (
	"context"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// Overview is the answer of list, and of the web UI's list of locks.
type Overview struct {
	// Locks has the locks with problems first.
	Locks []diagnosis.Summary
	// Findings has an entry for each of Locks, by namespace and name. In an overview of all locks, it also has one for each lock
	// that is only requested.
	Findings []LockFindings

	now      time.Time
	snapshot *diagnosis.Snapshot
}

// LockFindings are the problems of one lock, which need not exist.
type LockFindings struct {
	Usage    *diagnosis.Usage
	Problems []diagnosis.Problem
}

// Overview summarizes the locks of a namespace, or of all if it is empty. After an error, it has what could be read.
func (c Client) Overview(ctx context.Context, namespace string) (Overview, error) {
	s, err := c.Snapshot(ctx, namespace)
	return c.summarize(s, s.Locks, true), err
}

// OverviewOf is Overview for locks that the caller has read. isAll reports whether the namespace has no others.
func (c Client) OverviewOf(ctx context.Context, namespace string, locks []*v1alpha1.DistLock, isAll bool) (Overview, error) {
	s := &diagnosis.Snapshot{Locks: slices.Clone(locks), Namespace: namespace, HasAllLocks: isAll}
	complete := c.completePart
	if isAll {
		complete = c.complete
	}
	err := complete(ctx, s)
	return c.summarize(s, locks, isAll), err
}

func (c Client) summarize(s *diagnosis.Snapshot, locks []*v1alpha1.DistLock, isAll bool) Overview {
	usages := s.Usages()
	o := Overview{now: c.Clock.Now(), snapshot: s}
	o.Locks = usages.Overview(locks, o.now)
	problems := map[*diagnosis.Usage][]diagnosis.Problem{}
	for _, row := range o.Locks {
		problems[usages[row.Key]] = row.Problems
	}
	for _, u := range usages.Sorted() {
		found, isListed := problems[u]
		switch {
		case isListed:
			o.Findings = append(o.Findings, LockFindings{u, diagnosis.Distinct(slices.Clone(found))})
		case isAll:
			o.Findings = append(o.Findings, LockFindings{u, diagnosis.Distinct(u.Problems(o.now))})
		}
	}
	return o
}

// HeldBack returns the names of the held-back Jobs, by the lock that stands for them. That is the parent if a key does not exist.
func (o Overview) HeldBack() map[types.NamespacedName][]string {
	names := map[types.NamespacedName][]string{}
	for _, f := range o.Findings {
		u, lock := f.Usage, f.Usage.Key
		if u.OnDemand {
			lock = protocol.ParentKey(lock)
		}
		for _, j := range u.HeldBack {
			names[lock] = append(names[lock], u.ObjectName("Job", j))
		}
	}
	return names
}
