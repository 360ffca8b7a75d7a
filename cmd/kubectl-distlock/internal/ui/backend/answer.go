package backend

// Old data would make healthy locks look overdue, so no problem is derived from it. An overview without problems would make
// stuck locks look healthy, though. So while the data is not current, the page gets the last answer from when it was, and never
// an earlier one.

import (
	"context"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/inspect"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/ui"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// answer is an overview with what it lacks. It is not changed once it is made.
type answer struct {
	inspect.Overview
	freshness ui.Freshness
	missing   []string
	began     time.Time
}

// answer returns the current overview, or else the last one.
func (b *Backend) answer(ctx context.Context) answer {
	a := answer{freshness: b.freshness(), began: time.Now()} // before the data, which is then at least as recent
	c := b.inspector(&a.missing)
	var err error
	if a.Overview, err = c.Overview(ctx, b.namespace); err != nil {
		c.Warn("some requests are omitted: %v", err)
	}
	isCurrent := a.freshness.IsCurrent() && b.freshness().IsCurrent()
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case isCurrent && b.last != nil && a.began.Before(b.last.began): // a concurrent answer is newer
	case isCurrent && b.last != nil && c.Cache.(*cache).isIncomplete:
		b.last = new(a.withProblemsOf(b.last))
	case isCurrent:
		b.last = &a
	case b.last != nil:
		last := *b.last
		last.freshness = ui.Freshness{Confirmed: last.freshness.Confirmed, Failure: a.freshness.Failure}
		return last
	default:
		a.Findings = withoutProblems(a.Findings)
	}
	return a
}

// withProblemsOf returns an incomplete answer with the earlier problems of each lock that has not changed, and that now shows
// none. An outage can reach the pods before the locks, and a stuck lock looks healthy without its pods.
func (a answer) withProblemsOf(earlier *answer) answer {
	troubled := map[types.NamespacedName]diagnosis.Summary{}
	for _, s := range earlier.Locks {
		if len(s.Problems) > 0 {
			troubled[s.Key] = s
		}
	}
	kept := map[types.NamespacedName][]diagnosis.Problem{}
	a.Locks = slices.Clone(a.Locks)
	for i, s := range a.Locks {
		old, found := troubled[s.Key]
		if found && len(s.Problems) == 0 && old.Lock.ResourceVersion == s.Lock.ResourceVersion {
			a.Locks[i].State = old.State
			a.Locks[i].Problems = old.Problems
			kept[s.Key] = old.Problems
		}
	}
	a.Findings = slices.Clone(a.Findings)
	for i, f := range a.Findings {
		if problems, found := kept[f.Usage.Key]; found {
			a.Findings[i].Problems = problems
		}
	}
	return a
}

func withoutProblems(findings []inspect.LockFindings) (plain []inspect.LockFindings) {
	for _, f := range findings {
		plain = append(plain, inspect.LockFindings{Usage: f.Usage})
	}
	return plain
}

// readHistory is a lock's history, or nil, and when it was requested.
type readHistory struct {
	*v1alpha1.LockHistory
	at time.Time
}

// history returns a lock's history, or nil. It reads each at most once in a period, because every change renders a view.
func (b *Backend) history(ctx context.Context, l *v1alpha1.DistLock) *v1alpha1.LockHistory {
	if l == nil {
		return nil
	}
	b.mu.Lock()
	known := b.histories[l.UID]
	b.mu.Unlock()
	if time.Since(known.at) < slowPeriod || !b.freshness().IsCurrent() {
		return known.LockHistory
	}
	h, err := b.inspector(new([]string)).History(ctx, l)
	if err != nil {
		return known.LockHistory
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.histories, func(_ types.UID, old readHistory) bool { return time.Since(old.at) > idleTime })
	b.histories[l.UID] = readHistory{LockHistory: h, at: time.Now()}
	return h
}
