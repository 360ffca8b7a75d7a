package supervisor

import (
	"maps"
	"slices"
	"strings"
	"syscall"
)

// This file decides which sessions belong to a command.
//
// A daemon starts its own session in order to outlive its parent. But su -c, dumb-init and many libraries give one to an
// ordinary step of the work, which must end before the lock passes on. Only the parent of the session's leader tells them
// apart:
//
//	sh deploy.sh
//	├─ setsid server      a daemon, because its parent is a shell
//	└─ su app -c migrate
//	   └─ migrate         a step, because its parent is another program, which is still running
//
// A signal can end that parent. So the supervisor looks for steps before each signal, and "adopts" their sessions: it
// remembers them until they are empty, and treats their process groups like the others that the command has created.
// launchers_linux.go has the exception, which is for a daemon that a cleanup trap starts.
//
// It also notes the process group of each descendant that it passes. A group is otherwise recognized by the mark in the
// environment of its members, and the last of those can exit before a step that has cleared its environment.

// sessions has the adopted sessions.
type sessions struct {
	adopted  []session // parents first
	noted    map[int]notedGroup
	lastScan []processInfo
	exposed  map[processID]bool // nil until the first SIGTERM
}

// notedGroup describes a process group, other than the command's, in which a descendant was found.
type notedGroup struct {
	isNested bool // it belongs to the command of a nested supervisor, which sends SIGTERM and SIGCONT itself
}

// ids returns the IDs of the sessions.
func (a *sessions) ids() (ids []int) {
	for _, s := range a.adopted {
		ids = append(ids, s.leader.pid)
	}
	return ids
}

// has reports whether a process is in one of the sessions.
func (a *sessions) has(p processInfo) bool {
	return slices.ContainsFunc(a.adopted, func(s session) bool { return s.leader.pid == p.session })
}

// update records a scan. It drops the daemons, and also the sessions and groups that are empty, because their IDs can be
// reused.
func (a *sessions) update(all []processInfo) {
	a.lastScan = all
	a.forgetDaemons()
	a.adopted = slices.DeleteFunc(a.adopted, func(s session) bool {
		isReused := slices.ContainsFunc(all, func(p processInfo) bool { return p.id().pid == s.leader.pid && p.id() != s.leader })
		return isReused || len(groupsInSessions(all, s.leader.pid)) == 0
	})
	maps.DeleteFunc(a.noted, func(group int, _ notedGroup) bool {
		return !slices.ContainsFunc(all, func(p processInfo) bool { return p.group == group && p.mayRun() })
	})
}

// groups returns the running process groups of the sessions, children first.
func (a *sessions) groups(all []processInfo) (groups []int) {
	for _, s := range slices.Backward(a.adopted) {
		groups = append(groups, groupsInSessions(all, s.leader.pid)...)
	}
	return groups
}

// notedGroups returns the noted groups that are in the command's own session.
func (a *sessions) notedGroups(all []processInfo) []int {
	return slices.DeleteFunc(groupsInSessions(all, ownSession()), func(group int) bool {
		_, isNoted := a.noted[group]
		return !isNoted
	})
}

// withoutNested removes the groups of nested supervisors.
func (a *sessions) withoutNested(groups []int) []int {
	return slices.DeleteFunc(groups, func(group int) bool { return a.noted[group].isNested })
}

// adoptBelow adopts the sessions of the steps below a process. It removes the visited parents from children.
func (s *Supervisor) adoptBelow(parent processInfo, children map[string][]processInfo) {
	a := &s.sessions
	s.noteGroup(parent.group, false)
	below := children[parent.pid]
	delete(children, parent.pid)
	isSupervisor := slices.ContainsFunc(below, isGuard)
	for _, scanned := range below {
		// A scan can read a daemon before it has started its session, and its worker afterwards. The worker would look like a step.
		p := scanned.reread()
		if p.leadsSession() && !a.has(p) {
			isDaemon := mayBeShell(programNames(parent.pid))
			if isDaemon || isGuard(p) {
				continue
			}
			a.adopt(p, parent)
		}
		isNestedCommand := isSupervisor && p.group != parent.group
		s.noteGroup(p.group, isNestedCommand || a.noted[parent.group].isNested)
		s.adoptBelow(p, children)
	}
}

// noteGroup notes a descendant's process group. A group that is nested stays so. This process's own group is never noted,
// although a descendant can join it.
func (s *Supervisor) noteGroup(group int, isNested bool) {
	if group == s.pid || group == syscall.Getpgrp() {
		return
	}
	if s.sessions.noted == nil {
		s.sessions.noted = map[int]notedGroup{}
	}
	s.sessions.noted[group] = notedGroup{isNested: isNested || s.sessions.noted[group].isNested}
}

// isGuard reports whether a process is a supervisor's guard or its launcher. A guard has to outlive its supervisor.
func isGuard(p processInfo) bool {
	return p.leadsSession() && slices.ContainsFunc(programNames(p.pid), func(name string) bool { return strings.HasPrefix(name, guardName) })
}

// hasSupervisor reports whether a member of a process group supervises a command.
func hasSupervisor(group int) bool {
	return slices.ContainsFunc(processes(), func(p processInfo) bool { return isGuard(p) && readProcess(p.parent).group == group })
}

// adoptSessions looks for steps that have their own session. Call it before a signal can end their parents.
func (s *Supervisor) adoptSessions() {
	if seesProcesses() {
		s.adoptSessionsAmong(processes())
	}
}

// adoptSessionsAmong is adoptSessions for the result of a scan. The search begins at every process of the command, so it
// also works after the command itself has exited.
func (s *Supervisor) adoptSessionsAmong(all []processInfo) {
	if s.endedByItself {
		return
	}
	s.sessions.update(all)
	tree := s.treeOf(all, append(s.createdAmong(all, s.mark), s.sessions.groups(all)...))
	children := childrenByParent(all)
	for _, p := range tree {
		if _, hasParent := tree[p.parent]; hasParent {
			continue
		}
		hasBecomeDaemon := p.reread().session != p.session // since the scan; see adoptBelow
		if !hasBecomeDaemon {
			s.adoptBelow(p, children)
		}
	}
	s.informGuard(all)
}

// childrenByParent returns the running processes by the PID of their parent.
func childrenByParent(all []processInfo) map[string][]processInfo {
	children := map[string][]processInfo{}
	for _, p := range all {
		if p.mayRun() {
			children[p.parent] = append(children[p.parent], p)
		}
	}
	return children
}

func (s *Supervisor) informGuard(all []processInfo) {
	s.guard.followAdopted(s.sessions.ids(), s.sessions.notedGroups(all))
}

// createdAmong returns the running groups in the command's own session that have a mark or were noted.
func (s *Supervisor) createdAmong(all []processInfo, mark string) []int {
	groups := append(markedGroups(all, ownSession(), s.pid, mark), s.sessions.notedGroups(all)...)
	slices.Sort(groups)
	return slices.Compact(groups)
}

// ownGroupsAmong returns the groups of otherGroups that no nested supervisor signals, with those of the sessions first.
func (s *Supervisor) ownGroupsAmong(all []processInfo) []int {
	return s.sessions.withoutNested(append(s.sessions.groups(all), s.createdAmong(all, s.ownMark())...))
}

// rescan returns all processes, after it has forgotten the sessions and groups that have ended.
func (s *Supervisor) rescan() []processInfo {
	all := processes()
	s.sessions.update(all)
	s.informGuard(all)
	return all
}

// forgetEndedSessions must be called regularly, so that no signal goes to an unrelated process that has reused an ID.
func (s *Supervisor) forgetEndedSessions() {
	if len(s.sessions.adopted) > 0 || len(s.sessions.noted) > 0 {
		s.rescan()
	}
}

// createdGroups returns the running process groups that the command has created in its own session, as timeout(1) does.
func (s *Supervisor) createdGroups() []int { return s.createdAmong(s.rescan(), s.mark) }

// otherGroups returns createdGroups and the running groups of the adopted sessions.
func (s *Supervisor) otherGroups() []int {
	all := s.rescan()
	return append(s.createdAmong(all, s.mark), s.sessions.groups(all)...)
}

// ownGroups is ownGroupsAmong for a new scan.
func (s *Supervisor) ownGroups() []int { return s.ownGroupsAmong(s.rescan()) }

// ownSessionGroups returns the running groups of the adopted sessions that no nested supervisor signals.
func (s *Supervisor) ownSessionGroups() []int {
	return s.sessions.withoutNested(s.sessions.groups(s.rescan()))
}

// spareSessions treats the adopted sessions as daemons again.
func (s *Supervisor) spareSessions() {
	s.sessions = sessions{}
	s.guard.followAdopted(nil, nil)
}
