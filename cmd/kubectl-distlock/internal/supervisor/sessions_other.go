//go:build unix && !linux

package supervisor

import "syscall"

// sessions is always empty on this platform, where the parents and environments of other processes cannot be read.
type sessions struct{}

func (*sessions) exposeAll(syscall.Signal) {}

func hasSupervisor(int) bool { return false }

func (*Supervisor) adoptSessions() {}

func (*Supervisor) forgetEndedSessions() {}

func (*Supervisor) createdGroups() []int { return nil }

func (*Supervisor) otherGroups() []int { return nil }

func (*Supervisor) ownGroups() []int { return nil }

func (*Supervisor) ownSessionGroups() []int { return nil }

func (*Supervisor) spareSessions() {}

func (*Supervisor) parentsOfSteps([]int) []processID { return nil }

func (*Supervisor) undoLateStops() {}
