//go:build unix

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

// underInitEnv tells the child of RunAsInit about its parent.
const underInitEnv = "DISTLOCK_UNDER_INIT"

// underInit reports whether RunAsInit has started this process, which therefore ends its container when it exits.
var underInit = takeEnv(underInitEnv) != ""

// UnderInit reports whether RunAsInit has started this process, so that its container ends with it.
func UnderInit() bool { return underInit }

// takeEnv removes a variable, so that no command inherits it, and returns its value.
func takeEnv(name string) string {
	value := os.Getenv(name)
	_ = os.Unsetenv(name) // it fails only for an invalid name
	return value
}

// RunAsInit acts as PID 1 of a container: it runs this program again as a child, forwards signals, reaps
// orphans, and returns the child's exit code. Reaping in the same process would steal exit codes from
// other code, such as kubeconfig credential plugins.
func RunAsInit() (int, error) {
	caught, children := make(chan os.Signal, 64), make(chan os.Signal, 1)
	signal.Notify(caught)
	signal.Notify(children, syscall.SIGCHLD)
	self, err := os.Executable()
	if err != nil {
		self = os.Args[0]
	}
	env := append(os.Environ(), underInitEnv+"=true")
	p, err := os.StartProcess(self, os.Args, &os.ProcAttr{Env: env, Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}})
	if err != nil {
		return 0, fmt.Errorf("starting as PID 1: %w", err)
	}
	for {
		select {
		case sig := <-caught:
			if !isOwnSignal(sig.(syscall.Signal)) {
				_ = syscall.Kill(p.Pid, sig.(syscall.Signal))
			}
		case <-children:
			if code, over := reap(p.Pid); over {
				return code, nil
			}
		}
	}
}

// reap reaps all exited children. If the main child is among them, it returns its exit code.
func reap(main int) (code int, over bool) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil || pid <= 0:
			return code, over
		case pid == main:
			code, over = exitCodeOf(status), true
		}
	}
}
