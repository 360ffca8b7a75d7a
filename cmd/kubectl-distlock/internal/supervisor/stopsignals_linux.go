package supervisor

import (
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The Go runtime cannot restore the default disposition of a stop signal: signal.Reset leaves a handler
// that discards it. This file therefore sets dispositions with the system call.

// action is a struct sigaction. The zero value is the default disposition.
type action struct {
	handler uintptr
	_       [56]byte
}

const sigIgnore = 1 // SIG_IGN

// sigaction sets a signal's disposition unless next is nil, and returns the previous one.
func sigaction(sig syscall.Signal, next *action) (before action) {
	const sizeOfSet = 8 // bytes in a sigset_t
	_, _, _ = unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig),
		uintptr(unsafe.Pointer(next)), uintptr(unsafe.Pointer(&before)), sizeOfSet, 0, 0) //nolint:gosec // the system call takes pointers
	return before
}

// original has the dispositions that the process was started with.
var original = map[syscall.Signal]action{
	syscall.SIGTSTP: sigaction(syscall.SIGTSTP, nil),
	syscall.SIGTTIN: sigaction(syscall.SIGTTIN, nil),
	syscall.SIGTTOU: sigaction(syscall.SIGTTOU, nil),
}

// ignoresCtrlZ reports whether the process was started with SIGTSTP ignored, as in a command substitution.
func ignoresCtrlZ() bool { return original[syscall.SIGTSTP].handler == sigIgnore }

// catchers counts the callers of catchStops that have not finished.
var catchers struct {
	sync.Mutex
	n int
}

// catchStops delivers stop signals to c instead of stopping the process, until restore is called.
func catchStops(c chan<- os.Signal, signals ...syscall.Signal) (restore func()) {
	catchers.Lock()
	defer catchers.Unlock()
	catchers.n++
	for _, sig := range signals {
		catch(c, sig)
	}
	return func() {
		catchers.Lock()
		defer catchers.Unlock()
		signal.Stop(c)
		catchers.n--
		if catchers.n == 0 {
			for sig, usual := range original {
				sigaction(sig, &usual)
			}
		}
	}
}

// catch delivers a stop signal to c, also after stopProcess.
func catch(c chan<- os.Signal, sig syscall.Signal) {
	if sig != syscall.SIGTSTP || !ignoresCtrlZ() {
		signal.Notify(c, sig)
		sigaction(sig, new(sigaction(syscall.SIGURG, nil))) // the runtime has one handler for all signals
	}
}

// stopProcess stops this process, or its group if pid is 0. The signal is delivered asynchronously, and
// is no longer caught.
func stopProcess(pid int, sig syscall.Signal) {
	sigaction(sig, &action{})
	_ = syscall.Kill(pid, sig)
}

// CtrlZ intercepts Ctrl-Z, so that a progress line can be erased before the process is suspended.
type CtrlZ struct {
	Typed   chan os.Signal
	restore func()
}

// CatchCtrlZ intercepts Ctrl-Z until Stop is called.
func CatchCtrlZ() *CtrlZ {
	typed := make(chan os.Signal, 1)
	return &CtrlZ{Typed: typed, restore: catchStops(typed, syscall.SIGTSTP)}
}

// Suspend suspends the process and returns when it is continued.
func (z *CtrlZ) Suspend() {
	stopProcess(os.Getpid(), syscall.SIGTSTP)
	<-time.After(100 * time.Millisecond) // the signal is delivered asynchronously
	catch(z.Typed, syscall.SIGTSTP)
}

// Stop restores the original disposition.
func (z *CtrlZ) Stop() { z.restore() }
