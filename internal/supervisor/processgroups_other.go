//go:build unix && !linux

package supervisor

import (
	"errors"
	"syscall"
)

// dieWithParent is not supported on this platform.
func dieWithParent(*syscall.SysProcAttr) {}

// GroupRuns reports whether there is a process in a group.
func GroupRuns(group int) bool { return !errors.Is(syscall.Kill(-group, 0), syscall.ESRCH) }

// groupsCreatedBy finds none: the environment of other processes cannot be read.
func groupsCreatedBy(int, string) []int { return nil }
