//go:build !linux

package supervisor

import (
	"os"
)

// CtrlZ does nothing on this platform: Ctrl-Z suspends the process immediately.
type CtrlZ struct{ Typed chan os.Signal }

// CatchCtrlZ returns a CtrlZ that never fires.
func CatchCtrlZ() *CtrlZ { return &CtrlZ{} }

// Suspend does nothing.
func (*CtrlZ) Suspend() {}

// Stop does nothing.
func (*CtrlZ) Stop() {}
