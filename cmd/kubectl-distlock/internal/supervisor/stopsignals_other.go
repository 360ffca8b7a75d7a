//go:build unix && !linux

package supervisor

import (
	"os"
	"os/signal"
	"syscall"
)

// ignoresCtrlZ reports false, because the original disposition cannot be read on this platform.
func ignoresCtrlZ() bool { return false }

// catchStops delivers stop signals to c instead of stopping the process. After restore they are
// ignored, because the Go runtime cannot restore their default disposition.
func catchStops(c chan<- os.Signal, signals ...syscall.Signal) (restore func()) {
	for _, sig := range signals {
		catch(c, sig)
	}
	return func() {
		for _, sig := range signals {
			signal.Ignore(sig)
		}
	}
}

// catch delivers a stop signal to c, also after stopProcess.
func catch(c chan<- os.Signal, sig syscall.Signal) { signal.Notify(c, sig) }

// stopProcess stops this process, or its group if pid is 0. Only SIGSTOP can stop a process that has
// caught the other stop signals.
func stopProcess(pid int, _ syscall.Signal) { _ = syscall.Kill(pid, syscall.SIGSTOP) }
