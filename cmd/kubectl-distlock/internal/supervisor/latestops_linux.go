package supervisor

import (
	"slices"
	"strconv"
	"syscall"
)

// su and script stop themselves when they learn that their step has stopped, so that a shell can take over. If the
// supervisor has stopped both, the parent can learn that only after it has been continued. It then stops again, and nobody
// is left to continue it. This file undoes such a "late stop".

// stopsWithStep reports whether a program is known to do that. Any other one stops because its user wants it to, as dumb-init
// does at Ctrl-Z.
func stopsWithStep(name string) bool { return name == "su" || name == "runuser" || name == "script" }

// parentsOfSteps returns the members of the groups that have started one of the adopted sessions, and stop with it. In
// runuser -u app script, the stop passes on to the next parent.
func (s *Supervisor) parentsOfSteps(groups []int) (parents []processID) {
	for _, step := range s.sessions.adopted {
		parent := readProcess(readProcess(strconv.Itoa(step.leader.pid)).parent)
		for slices.Contains(groups, parent.group) && slices.ContainsFunc(programNames(parent.pid), stopsWithStep) {
			parents = append(parents, parent.id())
			parent = readProcess(parent.parent)
		}
	}
	return parents
}

// undoLateStops continues each expected parent that has stopped.
func (s *Supervisor) undoLateStops() {
	for _, id := range s.job.expectedStops() {
		parent := readProcess(strconv.Itoa(id.pid))
		if parent.id() != id || !parent.isStopped() {
			continue
		}
		s.pollCommand() // another Ctrl-Z can have stopped it
		if s.job.phase == running && s.mayContinue() {
			parent.signal(syscall.SIGCONT)
		}
	}
}
