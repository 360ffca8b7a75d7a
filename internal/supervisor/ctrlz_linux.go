package supervisor

import (
	"os"
	"os/signal"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// CtrlZ intercepts Ctrl-Z, so that a progress line can be erased before the process is suspended.
type CtrlZ struct {
	Typed chan os.Signal
	usual action // the original disposition
}

// action is a struct sigaction. The zero value is the default disposition.
type action [64]byte

// CatchCtrlZ intercepts Ctrl-Z until Stop is called.
func CatchCtrlZ() *CtrlZ {
	z := &CtrlZ{Typed: make(chan os.Signal, 1), usual: onCtrlZ(action{})}
	signal.Notify(z.Typed, syscall.SIGTSTP)
	return z
}

// Suspend suspends the process and returns when it is continued.
func (z *CtrlZ) Suspend() {
	caught := onCtrlZ(z.usual)
	_ = syscall.Kill(os.Getpid(), syscall.SIGTSTP)
	<-time.After(100 * time.Millisecond) // the signal is delivered asynchronously
	onCtrlZ(caught)
}

// Stop restores the original disposition.
func (z *CtrlZ) Stop() {
	signal.Stop(z.Typed)
	onCtrlZ(z.usual)
}

// onCtrlZ swaps the disposition of SIGTSTP. signal.Reset would leave a handler that ignores the signal.
func onCtrlZ(next action) (before action) {
	const sizeOfSet = 8 // bytes in a sigset_t
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(syscall.SIGTSTP),
		uintptr(unsafe.Pointer(&next)), uintptr(unsafe.Pointer(&before)), sizeOfSet, 0, 0) //nolint:gosec // the system call takes pointers
	return before
}
