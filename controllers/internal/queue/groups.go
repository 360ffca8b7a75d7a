package queue

// This file indexes the Jobs of each supersede group, so that a decision finds a group's newest Job however far back it
// is in the queue (rule: newest wins). A finished Job stays in its group, because it still supersedes older waiters. A
// group is contested if it has several candidates, and one of them still requests the lock.

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
)

func (l *lockEntries) joinGroup(e *Entry) {
	switch {
	case e.Group == "":
	case l.groups == nil:
		l.groups = map[string]sets.Set[types.UID]{e.Group: sets.New(e.UID)}
	case l.groups[e.Group] == nil:
		l.groups[e.Group] = sets.New(e.UID)
	default:
		l.groups[e.Group].Insert(e.UID)
	}
}

func (l *lockEntries) leaveGroup(e *Entry) {
	if l.groups[e.Group].Delete(e.UID).Len() == 0 {
		delete(l.groups, e.Group)
	}
}

// ContestedGroups returns the groups that protocol.Observed needs, each sorted from oldest to newest.
func (s *Index) ContestedGroups(lock types.NamespacedName) (groups [][]Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.locks[lock]
	if l == nil {
		return nil
	}
	for _, members := range l.groups {
		if len(members) == 1 {
			continue
		}
		if group := l.supersedeCandidates(members); len(group) > 1 && slices.ContainsFunc(group, Entry.IsActive) {
			groups = append(groups, group)
		}
	}
	slices.SortFunc(groups, func(e, b []Entry) int { return cmp.Compare(e[0].Group, b[0].Group) })
	return groups
}

// supersedeCandidates returns the members that are unfinished or may be the newest.
func (l *lockEntries) supersedeCandidates(members sets.Set[types.UID]) (group []Entry) {
	var latest int64
	for uid := range members {
		if e := l.byUID[uid]; !e.Job.Gone && e.Job.Seen.Competes() {
			latest = max(latest, e.Created)
		}
	}
	for uid := range members {
		if e := l.byUID[uid]; !e.Job.Gone && (e.IsActive() || e.Created == latest) {
			group = append(group, *e)
		}
	}
	slices.SortFunc(group, func(e, b Entry) int {
		return cmp.Or(cmp.Compare(e.Created, b.Created), cmp.Compare(e.FirstVersion, b.FirstVersion))
	})
	return group
}
