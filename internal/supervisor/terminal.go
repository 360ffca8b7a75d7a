//go:build unix

package supervisor

import (
	"cmp"
	"io"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// terminal is the terminal on standard input. The command replaces this process in its foreground, so
// the command can read from it and receives keyboard signals exactly once. A nil terminal does nothing.
type terminal struct {
	fd    int
	own   int  // this process's group
	ctrlC bool // Ctrl-C ended the command
}

// openTerminal returns nil unless standard input is the controlling terminal.
func openTerminal() *terminal {
	t := &terminal{fd: int(os.Stdin.Fd()), own: unix.Getpgrp()}
	if _, err := t.foreground(); err != nil {
		return nil
	}
	return t
}

// foreground returns the foreground process group.
func (t *terminal) foreground() (int, error) { return unix.IoctlGetInt(t.fd, unix.TIOCGPGRP) }

// startInForeground starts a process in the foreground if this process is there.
func (t *terminal) startInForeground(attr *syscall.SysProcAttr) {
	if t == nil {
		return
	}
	if now, err := t.foreground(); err == nil && now == t.own {
		attr.Foreground, attr.Ctty = true, t.fd
	}
}

// give moves a group to the foreground if this process is there.
func (t *terminal) give(group int) {
	if t != nil {
		t.transfer(t.own, group)
	}
}

// take reclaims the foreground from a group, and reports whether the group had it.
func (t *terminal) take(group int) bool { return t != nil && t.transfer(group, t.own) }

func (t *terminal) transfer(from, to int) bool {
	if now, err := t.foreground(); err != nil || now != from {
		return false
	}
	signal.Ignore(syscall.SIGTTOU) // sent to a background process that changes the foreground
	defer signal.Reset(syscall.SIGTTOU)
	return unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, to) == nil
}

// suspend suspends this process's group if the terminal has suspended the command, and reports whether
// it has. The kernel ignores this for an orphaned group.
func (t *terminal) suspend(group int, by syscall.Signal) bool {
	if t == nil || by != syscall.SIGTSTP && by != syscall.SIGTTIN && by != syscall.SIGTTOU {
		return false
	}
	t.take(group)
	_ = syscall.Kill(0, syscall.SIGTSTP)
	return true
}

// Columns returns the width of the terminal behind a stream. It returns 0 unless this process is in the
// foreground of a terminal that can redraw a line.
func Columns(stream io.Writer) int {
	f, isFile := stream.(*os.File)
	if name := os.Getenv("TERM"); !isFile || name == "" || name == "dumb" {
		return 0
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	if front, err := unix.IoctlGetInt(int(f.Fd()), unix.TIOCGPGRP); err == nil && front != unix.Getpgrp() {
		return 0
	}
	return cmp.Or(int(size.Col), 80) // the size can be unset
}
