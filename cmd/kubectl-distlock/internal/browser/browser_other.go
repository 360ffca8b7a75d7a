//go:build !unix

package browser

import "syscall"

// ownSession does nothing: what opens the browser ends at once.
func ownSession() *syscall.SysProcAttr { return nil }
