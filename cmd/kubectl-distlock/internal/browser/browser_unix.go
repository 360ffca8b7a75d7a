//go:build unix

package browser

import "syscall"

// ownSession starts the browser in a new session, so that Ctrl-C does not stop it.
func ownSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }
