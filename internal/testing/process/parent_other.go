//go:build !linux

package process

import "syscall"

// dieWithParent does nothing, because only Linux can do this. On other systems, a child
// goes on after its parent was killed, and has to be stopped by hand.
func dieWithParent(*syscall.SysProcAttr) {}

// EndWithParent does nothing.
func EndWithParent() error { return nil }
