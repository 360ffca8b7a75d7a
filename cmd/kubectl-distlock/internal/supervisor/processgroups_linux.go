package supervisor

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// dieWithParent makes the kernel kill the command if this process dies.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

// GroupRuns reports whether a process group has a member that is not a zombie.
func GroupRuns(group int) bool {
	exists := func() bool { return !errors.Is(syscall.Kill(-group, 0), syscall.ESRCH) }
	if !exists() {
		return false
	}
	members := slices.DeleteFunc(processes(), func(p processInfo) bool { return p.group != group })
	if len(members) == 0 { // just reaped, or /proc belongs to another PID namespace
		return exists()
	}
	return slices.ContainsFunc(members, processInfo.mayRun)
}

// ownSession returns the session of this process, and so of its command.
func ownSession() int {
	session, _ := unix.Getsid(0) // it fails only for another process
	return session
}

// markedGroups returns the running process groups in a session, other than the command's, that have a member with the mark in
// its environment.
func markedGroups(all []processInfo, session, command int, mark string) (groups []int) {
	for _, p := range all {
		if p.session != session || p.group == command || !p.mayRun() || slices.Contains(groups, p.group) {
			continue
		}
		environment, _ := os.ReadFile("/proc/" + p.pid + "/environ") // that of another user's process cannot be read
		if bytes.Contains(environment, []byte(mark)) {
			groups = append(groups, p.group)
		}
	}
	return groups
}

// groupsInSessions returns the running process groups of the sessions.
func groupsInSessions(all []processInfo, sessions ...int) (groups []int) {
	for _, p := range all {
		if slices.Contains(sessions, p.session) && p.mayRun() && !slices.Contains(groups, p.group) {
			groups = append(groups, p.group)
		}
	}
	return groups
}

// programOf returns the name of a process, or "" if it cannot be read.
func programOf(pid int) string {
	if !seesProcesses() {
		return ""
	}
	name, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/comm")
	return strings.TrimSpace(string(name))
}

// programsIn returns the names of the running processes in the groups.
func programsIn(groups []int) (names []string) {
	for _, p := range processes() {
		if !slices.Contains(groups, p.group) || !p.mayRun() {
			continue
		}
		if name := programOf(p.id().pid); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// killIfOnlySleep kills the running members of the groups if all of them are the program sleep, and reports whether it has.
// It signals no group, so a process that has started since the scan is unaffected. SIGTERM could be ignored, because sleep
// inherits that from a script's trap.
func killIfOnlySleep(groups []int) bool {
	members := slices.DeleteFunc(processes(), func(p processInfo) bool { return !slices.Contains(groups, p.group) || !p.mayRun() })
	for _, p := range members {
		if programOf(p.id().pid) != "sleep" || isDenied(p.id().pid) {
			return false
		}
	}
	for _, p := range members {
		p.signal(syscall.SIGKILL)
	}
	return len(members) > 0
}

// deniedMember returns a running member of the groups that this process may not signal.
func deniedMember(groups []int) (pid int, found bool) {
	if !seesProcesses() {
		return 0, false
	}
	for _, p := range processes() {
		if slices.Contains(groups, p.group) && p.mayRun() && isDenied(p.id().pid) {
			return p.id().pid, true
		}
	}
	return 0, false
}

// groupsStopped reports whether no member of the groups can execute. After SIGSTOP, that includes a
// process in an uninterruptible sleep. It fails if a running member cannot be signaled.
func groupsStopped(groups []int, afterSIGSTOP bool) (stopped bool, err error) {
	stopped = true
	for _, p := range processes() {
		if !slices.Contains(groups, p.group) || !p.canExecute() {
			continue
		}
		if isDenied(p.id().pid) {
			return false, errForeignProcess
		}
		stopped = stopped && afterSIGSTOP && p.state == "D"
	}
	return stopped, nil
}

// mayHaveStoppedMember is false only if no member of a group is stopped.
func mayHaveStoppedMember(group int) bool {
	return !seesProcesses() || slices.ContainsFunc(processes(), func(p processInfo) bool { return p.group == group && p.isStopped() })
}

// groupIsOrphaned reports whether no member of this process's group has a parent that could do job
// control: one in the same session and another group. The kernel does not stop such a group.
func groupIsOrphaned() bool {
	self, all := readProcess("self"), processes()
	return !slices.ContainsFunc(all, func(p processInfo) bool {
		if p.group != self.group || !p.mayRun() {
			return false
		}
		parent := readProcess(p.parent)
		return parent.group != 0 && parent.session == self.session && parent.group != self.group
	})
}
