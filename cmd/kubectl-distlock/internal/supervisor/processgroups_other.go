//go:build unix && !linux

package supervisor

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// dieWithParent is not supported on this platform.
func dieWithParent(*syscall.SysProcAttr) {}

// GroupRuns reports whether there is a process in a group.
func GroupRuns(group int) bool { return !errors.Is(syscall.Kill(-group, 0), syscall.ESRCH) }

// programsIn finds none: the names of other processes cannot be read.
func programsIn([]int) []string { return nil }

// programOf finds no name: that of another process cannot be read.
func programOf(int) string { return "" }

// killIfOnlySleep kills nothing: the names of other processes cannot be read.
func killIfOnlySleep([]int) bool { return false }

// deniedMember finds none: the members of a group cannot be listed.
func deniedMember([]int) (int, bool) { return 0, false }

// commandMayBeShell assumes so: the names of other processes cannot be read.
func (*Supervisor) commandMayBeShell() bool { return true }

// groupsStopped assumes that SIGSTOP has worked: the state of other processes cannot be read.
func groupsStopped(_ []int, afterSIGSTOP bool) (bool, error) { return afterSIGSTOP, nil }

// mayHaveStoppedMember assumes so: the state of other processes cannot be read.
func mayHaveStoppedMember(int) bool { return true }

// handlesSignal assumes that it does not: the dispositions of other processes cannot be read.
func handlesSignal(int, syscall.Signal) bool { return false }

// terminateFromTop returns false: the parents of other processes cannot be read.
func (*Supervisor) terminateFromTop(int) bool { return false }

// groupIsOrphaned reports whether no shell does job control for this process's group. It recognizes the
// group of the session leader, and a process whose parent has exited.
func groupIsOrphaned() bool {
	session, _ := unix.Getsid(0)
	return session == unix.Getpgrp() || unix.Getppid() == 1
}
