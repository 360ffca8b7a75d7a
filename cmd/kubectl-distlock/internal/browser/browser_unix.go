//go:build unix

package browser

import "syscall"

// ownSession keeps Ctrl-C from ending the browser, too.
func ownSession() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }
