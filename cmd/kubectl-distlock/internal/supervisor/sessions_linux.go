package supervisor

import (
	"maps"
	"slices"
	"strings"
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

// sessions has the adopted sessions.
type sessions struct {
	leaders []processID // parents first; a leader can have exited
	// nested has the process groups of the commands of nested supervisors, which send SIGTERM and SIGCONT themselves.
	nested map[int]bool
}

// ids returns the IDs of the sessions.
func (a *sessions) ids() (ids []int) {
	for _, leader := range a.leaders {
		ids = append(ids, leader.pid)
	}
	return ids
}

// has reports whether a process is in one of the sessions.
func (a *sessions) has(p processInfo) bool {
	return slices.ContainsFunc(a.leaders, func(leader processID) bool { return leader.pid == p.session })
}

// forgetEnded drops the sessions and groups that are empty, because their IDs can be reused.
func (a *sessions) forgetEnded(all []processInfo) {
	a.leaders = slices.DeleteFunc(a.leaders, func(leader processID) bool {
		isReused := slices.ContainsFunc(all, func(p processInfo) bool { return p.id().pid == leader.pid && p.id() != leader })
		return isReused || len(groupsInSessions(all, leader.pid)) == 0
	})
	maps.DeleteFunc(a.nested, func(group int, _ bool) bool {
		return !slices.ContainsFunc(all, func(p processInfo) bool { return p.group == group })
	})
}

// groups returns the running process groups of the sessions, children first.
func (a *sessions) groups(all []processInfo) (groups []int) {
	for _, leader := range slices.Backward(a.leaders) {
		groups = append(groups, groupsInSessions(all, leader.pid)...)
	}
	return groups
}

// ownGroups is groups without those of nested supervisors.
func (a *sessions) ownGroups(all []processInfo) []int {
	return slices.DeleteFunc(a.groups(all), func(group int) bool { return a.nested[group] })
}

// adoptBelow adopts the sessions of the steps below a process. It removes the visited parents from children.
func (a *sessions) adoptBelow(parent processInfo, children map[string][]processInfo) {
	below := children[parent.pid]
	delete(children, parent.pid)
	isSupervisor := slices.ContainsFunc(below, isGuard)
	for _, p := range below {
		if p.leadsSession() && !a.has(p) {
			isDaemon := mayBeShell(programNames(parent.pid))
			if isDaemon || isGuard(p) {
				continue
			}
			a.leaders = append(a.leaders, p.id())
		}
		isNestedCommand := isSupervisor && p.group != parent.group
		if isNestedCommand || a.nested[parent.group] {
			a.nested[p.group] = true
		}
		a.adoptBelow(p, children)
	}
}

// isGuard reports whether a process is a supervisor's guard or its launcher. A guard has to outlive its supervisor.
func isGuard(p processInfo) bool {
	return p.leadsSession() && slices.ContainsFunc(programNames(p.pid), func(name string) bool { return strings.HasPrefix(name, guardName) })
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
	s.sessions.forgetEnded(all)
	if s.sessions.nested == nil {
		s.sessions.nested = map[int]bool{}
	}
	tree := s.treeOf(all, append(markedGroups(all, ownSession(), s.pid, s.mark), s.sessions.groups(all)...))
	children := map[string][]processInfo{}
	for _, p := range all {
		if p.mayRun() {
			children[p.parent] = append(children[p.parent], p)
		}
	}
	for _, p := range tree {
		if _, hasParent := tree[p.parent]; !hasParent {
			s.sessions.adoptBelow(p, children)
		}
	}
	s.guard.followSessions(s.sessions.ids())
}

// scanSessions forgets the sessions that have ended, and returns all processes. It scans nothing if no session is adopted.
func (s *Supervisor) scanSessions() []processInfo {
	if len(s.sessions.leaders) == 0 {
		return nil
	}
	all := processes()
	s.sessions.forgetEnded(all)
	s.guard.followSessions(s.sessions.ids())
	return all
}

// forgetEndedSessions must be called regularly, so that no signal goes to an unrelated session that has reused an ID.
func (s *Supervisor) forgetEndedSessions() { s.scanSessions() }

// sessionGroups returns the running process groups of the adopted sessions, children first.
func (s *Supervisor) sessionGroups() []int { return s.sessions.groups(s.scanSessions()) }

// ownSessionGroups is sessionGroups without the groups of nested supervisors.
func (s *Supervisor) ownSessionGroups() []int { return s.sessions.ownGroups(s.scanSessions()) }

// spareSessions treats the adopted sessions as daemons again.
func (s *Supervisor) spareSessions() {
	s.sessions = sessions{}
	s.guard.followSessions(nil)
}
