package queue

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
)

func (l *contendersOfLock) joinGroup(a *Contender) {
	switch {
	case a.Group == "":
	case l.groups == nil:
		l.groups = map[string]sets.Set[types.UID]{a.Group: sets.New(a.UID)}
	case l.groups[a.Group] == nil:
		l.groups[a.Group] = sets.New(a.UID)
	default:
		l.groups[a.Group].Insert(a.UID)
	}
}

func (l *contendersOfLock) leaveGroup(a *Contender) {
	if l.groups[a.Group].Delete(a.UID).Len() == 0 {
		delete(l.groups, a.Group)
	}
}

// ContestedGroups returns the groups that protocol.Observed needs, each sorted from oldest to newest.
func (s *Contenders) ContestedGroups(lock types.NamespacedName) (groups [][]Contender) {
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
		if group := l.relevant(members); len(group) > 1 && slices.ContainsFunc(group, Contender.Waits) {
			groups = append(groups, group)
		}
	}
	slices.SortFunc(groups, func(a, b []Contender) int { return cmp.Compare(a[0].Group, b[0].Group) })
	return groups
}

// relevant returns the members that are unfinished or may be the newest.
func (l *contendersOfLock) relevant(members sets.Set[types.UID]) (group []Contender) {
	var latest int64
	for uid := range members {
		if a := l.byUID[uid]; !a.Gone {
			latest = max(latest, a.Created)
		}
	}
	for uid := range members {
		if a := l.byUID[uid]; !a.Gone && (a.Waits() || a.Created == latest) {
			group = append(group, *a)
		}
	}
	slices.SortFunc(group, func(a, b Contender) int {
		return cmp.Or(cmp.Compare(a.Created, b.Created), cmp.Compare(a.Seen, b.Seen))
	})
	return group
}
