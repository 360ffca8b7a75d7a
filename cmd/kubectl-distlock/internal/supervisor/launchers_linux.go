package supervisor

import (
	"slices"
	"syscall"
)

// This file decides when an adopted session is a daemon after all.
//
// The "launcher" of a session is the parent of its leader. While it runs, pg_ctl start looks like su -c, so the supervisor
// adopts the database that a cleanup trap restarts. The two differ in why they exit. A process is "exposed" if it existed
// at SIGTERM, or if a later terminating signal can have reached it. If an exposed launcher exits, a signal may have cut it
// off from its step. If any other launcher exits, it has finished, and its session is a daemon:
//
//	sh backup.sh             exposed, because it has received SIGTERM
//	└─ pg_ctl start          not exposed, because the trap has started it
//	   └─ postgres           "undecided" until pg_ctl exits or is exposed
//	      └─ checkpointer    in a further session, which shares the fate of its launcher's session
//
// Until then, an undecided session is adopted like any other, so SIGKILL and the guards stop it.

// session is an adopted session.
type session struct {
	leader    processID   // it can have exited
	launcher  processInfo // as of the adoption
	undecided bool
}

// adopt adds the session of a leader.
func (a *sessions) adopt(leader, launcher processInfo) {
	followsSIGTERM := a.exposed != nil
	a.adopted = append(a.adopted, session{leader: leader.id(), launcher: launcher, undecided: followsSIGTERM && !a.exposed[launcher.id()]})
}

// isUndecided reports whether a process is in a session that can still become a daemon.
func (a *sessions) isUndecided(p processInfo) bool {
	return slices.ContainsFunc(a.adopted, func(s session) bool { return s.undecided && s.leader.pid == p.session })
}

// forgetDaemons drops the sessions whose launchers have finished, and those that were launched from them.
func (a *sessions) forgetDaemons() {
	daemons := map[int]bool{}
	for _, s := range a.adopted {
		hasFinished := s.undecided && s.launcher.hasExited()
		daemons[s.leader.pid] = hasFinished || daemons[s.launcher.session]
	}
	a.adopted = slices.DeleteFunc(a.adopted, func(s session) bool { return daemons[s.leader.pid] })
}

// hasExited reads a process again, because one scan can show both a running parent and its child as an orphan.
func (p processInfo) hasExited() bool {
	now := readProcess(p.pid)
	return !now.is(p) || !now.mayRun()
}

// exposeAll must precede a terminating signal, and follow a scan. A scan after the signal would be too late, because a trap
// can start its launcher first.
func (a *sessions) exposeAll(sig syscall.Signal) {
	if a.exposed != nil || sig == syscall.SIGTERM {
		a.expose(func(processInfo) bool { return true })
	}
}

// exposeBelow is exposeAll for the SIGTERMs that are due later in a round. They expose only their recipients and the
// descendants of those. Otherwise an orphan of the interrupted step, such as the gzip of tar, would end the trap's daemon.
func (a *sessions) exposeBelow(recipients []processInfo) {
	if len(recipients) == 0 {
		return
	}
	children := childrenByParent(a.lastScan)
	reached := map[processID]bool{}
	pending := slices.Clone(recipients)
	for i := 0; i < len(pending); i++ { // pending grows
		p := pending[i]
		reached[p.id()] = true
		pending = append(pending, children[p.pid]...)
		delete(children, p.pid)
	}
	a.expose(func(p processInfo) bool { return reached[p.id()] || a.exposed[p.id()] })
}

// expose replaces the exposed processes with those of the last scan that match, and keeps their sessions adopted.
func (a *sessions) expose(matches func(processInfo) bool) {
	exposed := map[processID]bool{}
	for _, p := range a.lastScan {
		exposed[p.id()] = matches(p)
	}
	a.exposed = exposed
	for i, s := range a.adopted {
		a.adopted[i].undecided = s.undecided && !exposed[s.launcher.id()]
	}
}
