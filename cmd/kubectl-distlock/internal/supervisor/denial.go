//go:build unix

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// The kernel denies a signal to another user's process, such as one that sudo has started, unless the sender has the
// capability KILL. Such a process can outlive the hold, so the supervisor reports it. PID 1 has one more means: when it
// exits, the kernel kills every process of its container. If SIGKILL is denied, the supervisor therefore "abandons" the
// command, and its caller must exit while it still has the hold.

// denials records the signals that could not be sent.
type denials struct {
	reported  map[syscall.Signal]bool
	unstopped string // describes the first process to which SIGTERM or SIGKILL was denied
	abandoned bool
}

// isDenied reports whether this process lacks the permission to signal another.
func isDenied(pid int) bool { return errors.Is(syscall.Kill(pid, 0), syscall.EPERM) }

// terminateProcess sends a terminating signal to one process, and reports a denial.
func (s *Supervisor) terminateProcess(pid int, sig syscall.Signal) {
	if errors.Is(syscall.Kill(pid, sig), syscall.EPERM) {
		s.reportDenial(pid, sig)
	}
}

// terminateGroups sends a terminating signal to process groups, and reports a denial. It checks each member, because the
// kernel reports success if any of them has received the signal.
func (s *Supervisor) terminateGroups(groups []int, sig syscall.Signal) {
	if len(groups) > 0 {
		s.sessions.exposeAll(sig)
	}
	signalGroups(groups, sig)
	if s.commandRuns() && isDenied(s.pid) { // even if /proc does not show it
		s.reportDenial(s.pid, sig)
	} else if pid, found := deniedMember(groups); found {
		s.reportDenial(pid, sig)
	}
}

// reportDenial logs the first denial of each signal.
func (s *Supervisor) reportDenial(pid int, sig syscall.Signal) {
	d := &s.denials
	if d.reported[sig] {
		return
	}
	if d.reported == nil {
		d.reported = map[syscall.Signal]bool{}
	}
	d.reported[sig] = true
	process := fmt.Sprintf("process %d", pid)
	if name := programOf(pid); name != "" {
		process += fmt.Sprintf(" (%q)", name)
	}
	stops := sig == syscall.SIGTERM || sig == syscall.SIGKILL
	if stops && d.unstopped == "" {
		d.unstopped = process
	}
	go s.Logf("warning: no permission to send %s to %s, which belongs to another user. %s", unix.SignalName(sig), process, remedyForDenial())
	if underInit && sig == syscall.SIGKILL {
		d.abandoned = true
	}
}

// remedyForDenial says what follows from a denial, and what the user can do. The guards lack the same permission, so a
// daemon survives if this process is killed.
func remedyForDenial() string {
	if underInit {
		return "Add KILL to the container's securityContext.capabilities, or start the container as that user"
	}
	return fmt.Sprintf("run waits for it and its children, and keeps the lock for as long as it can. "+
		"If it is part of the work, stop it yourself, because it can outlive the lock. "+
		"Next time, put sudo before run, or give the container the capability KILL. "+
		"If it is or starts a daemon that should stay, wait for the rest of the command, end run with \"kill -KILL %d\", and let the lease expire. "+
		"Next time, start that daemon with \"setsid -f\"", os.Getpid())
}
