//go:build !linux

package process

import "syscall"

// dieWithParent does nothing, because only Linux supports it. Elsewhere, the child of a killed parent must be stopped
// manually.
func dieWithParent(*syscall.SysProcAttr) {}

// EndWithParent does nothing.
func EndWithParent() error { return nil }
