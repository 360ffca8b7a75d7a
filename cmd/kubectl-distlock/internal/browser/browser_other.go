//go:build !unix

package browser

import "syscall"

// ownSession returns nil, because the launcher exits immediately on this platform.
func ownSession() *syscall.SysProcAttr { return nil }
