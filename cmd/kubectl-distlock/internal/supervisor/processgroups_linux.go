package supervisor

import (
	"bytes"
	"errors"
	"os"
	"slices"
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

// groupsCreatedBy returns the running process groups that a command has created, as timeout(1) does. It
// finds them by the mark in their environment, and ignores daemons with their own session.
func groupsCreatedBy(command int, mark string) []int {
	session, err := unix.Getsid(0)
	if err != nil {
		return nil
	}
	return groupsInSession(session, command, mark)
}

// groupsInSession is groupsCreatedBy for a command in the given session.
func groupsInSession(session, command int, mark string) (groups []int) {
	for _, p := range processes() {
		if p.session != session || p.group == command || !p.mayRun() || slices.Contains(groups, p.group) {
			continue
		}
		environment, _ := os.ReadFile("/proc/" + p.pid + "/environ") // another user's process can be neither read nor stopped
		if bytes.Contains(environment, []byte(mark)) {
			groups = append(groups, p.group)
		}
	}
	return groups
}

// programsIn returns the names of the running processes in the groups.
func programsIn(groups []int) (names []string) {
	for _, p := range processes() {
		if !slices.Contains(groups, p.group) || !p.mayRun() {
			continue
		}
		if name, err := os.ReadFile("/proc/" + p.pid + "/comm"); err == nil {
			names = append(names, strings.TrimSpace(string(name)))
		}
	}
	return names
}

// groupsStopped reports whether no member of the groups can execute. After SIGSTOP, that includes a
// process in an uninterruptible sleep. It fails if a running member cannot be signaled.
func groupsStopped(groups []int, afterSIGSTOP bool) (stopped bool, err error) {
	stopped = true
	for _, p := range processes() {
		if !slices.Contains(groups, p.group) || !p.canExecute() {
			continue
		}
		if errors.Is(syscall.Kill(p.id().pid, 0), syscall.EPERM) {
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
