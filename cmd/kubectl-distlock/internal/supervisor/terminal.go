//go:build unix

package supervisor

import (
	"cmp"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// terminal is the controlling terminal. Only its foreground process group can read it, and the command
// has a group of its own. The supervisor therefore moves the foreground to whichever group needs it. A
// nil terminal does nothing.
type terminal struct {
	fd  int
	own int // this process's group
}

// openTerminal returns nil if the process has no controlling terminal.
func openTerminal() *terminal {
	fd, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil && stdinIsTerminal() { // a chroot can lack the device
		fd, err = unix.FcntlInt(uintptr(unix.Stdin), unix.F_DUPFD_CLOEXEC, 0)
	}
	if err != nil {
		return nil
	}
	return &terminal{fd: fd, own: unix.Getpgrp()}
}

func (t *terminal) close() {
	if t != nil {
		_ = unix.Close(t.fd)
	}
}

// stdinIsTerminal reports whether standard input is the controlling terminal.
func stdinIsTerminal() bool {
	_, err := unix.IoctlGetInt(unix.Stdin, unix.TIOCGPGRP)
	return err == nil
}

// writesToPipe reports whether another process, which might need the terminal, reads this one's output.
func writesToPipe() bool {
	return slices.ContainsFunc([]*os.File{os.Stdout, os.Stderr}, func(f *os.File) bool {
		info, err := f.Stat()
		return err == nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0
	})
}

// foreground returns the foreground process group, or 0.
func (t *terminal) foreground() int {
	if t == nil {
		return 0
	}
	group, err := unix.IoctlGetInt(t.fd, unix.TIOCGPGRP)
	if err != nil {
		return 0
	}
	return group
}

// isOurs reports whether this process is in the foreground.
func (t *terminal) isOurs() bool { return t != nil && t.foreground() == t.own }

// give moves a group to the foreground if this process is there.
func (t *terminal) give(group int) {
	if t.isOurs() {
		_ = unix.IoctlSetPointerInt(t.fd, unix.TIOCSPGRP, group)
	}
}

// hasTerminal reports whether one of the command's groups is in the foreground.
func (s *Supervisor) hasTerminal() bool {
	group := s.terminal.foreground()
	return group != 0 && group != s.terminal.own && (group == s.pid || slices.Contains(s.createdGroups(), group))
}

// takeTerminal reclaims the foreground from the command, and reports whether the command had it.
func (s *Supervisor) takeTerminal() bool {
	if !s.hasTerminal() {
		return false
	}
	signal.Ignore(syscall.SIGTTOU) // sent to a background process that changes the foreground
	defer catch(s.stops, syscall.SIGTTOU)
	return unix.IoctlSetPointerInt(s.terminal.fd, unix.TIOCSPGRP, s.terminal.own) == nil
}

// restoreTerminal reclaims the foreground, and records whether Ctrl-C has ended the command.
func (s *Supervisor) restoreTerminal() {
	byCtrlC := s.shutdown.stage != evicting && s.status.Signaled() && s.status.Signal() == syscall.SIGINT
	switch {
	case s.takeTerminal():
		_ = syscall.Kill(0, syscall.SIGCONT) // a pager might be waiting for the terminal
		if byCtrlC {
			s.ctrlC = new(0) // the terminal has signaled only the command
		}
	case byCtrlC && s.interrupted == syscall.SIGINT && stdinIsTerminal() && s.terminal.isOurs():
		s.ctrlC = new(os.Getpid())
	}
}

// PropagateCtrlC ends this process with SIGINT if Ctrl-C ended the command, so that a calling script
// ends too. Call it after the lock is released.
func (s *Supervisor) PropagateCtrlC() {
	if s.ctrlC != nil {
		signal.Reset(syscall.SIGINT)
		_ = syscall.Kill(*s.ctrlC, syscall.SIGINT)
		<-time.After(stopTimeout) // the signal is delivered asynchronously
	}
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
