package supervisor

// This file finds the processes of a PipelineJob.

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// running returns the members that are left, after it has added their new children.
func (s *JobStop) running() []processInfo {
	all := processes()
	known := slices.DeleteFunc(slices.Clone(all), func(p processInfo) bool { return !s.members[p.id()] || !p.mayRun() })
	return s.add(all, known)
}

// add makes members of some processes and their descendants. It returns them all, with each parent before its children.
func (s *JobStop) add(all, roots []processInfo) (tree []processInfo) {
	children := childrenByParent(all)
	seen := map[processID]bool{}
	for next := slices.Clone(roots); len(next) > 0; next = next[1:] {
		p := next[0]
		if seen[p.id()] || s.isLeftAlone(p) {
			continue
		}
		seen[p.id()] = true
		s.members[p.id()] = true
		tree = append(tree, p)
		next = append(next, children[p.pid]...)
	}
	return tree
}

// isLeftAlone reports whether a root, or the child of a member, is kept out of the job.
func (s *JobStop) isLeftAlone(p processInfo) bool {
	if s.job.isRunner(p) {
		return false
	}
	if mark := s.job.markOf(p); mark != replaced {
		return mark == exempt
	}
	if s.members[p.id()] || s.job.isStepWithoutMark(p) {
		return false
	}
	inheritsValue := s.job.markOf(processInfo{pid: p.parent}) == replaced
	return !inheritsValue
}

// roots returns the job's running processes that do not belong to it merely through their parent.
func (j PipelineJob) roots(all []processInfo) (roots []processInfo) {
	self := readProcess(strconv.Itoa(os.Getpid()))
	runner := readProcess(strconv.Itoa(j.Runner))
	if j.IsScript && runner.group != 0 {
		roots = append(roots, runner)
	}
	for _, p := range all {
		if !p.mayRun() || p.startTicks() < self.startTicks() {
			continue
		}
		mark := j.markOf(p)
		if mark == replaced && j.isStepWithoutMark(p) {
			roots = append(roots, p)
		}
		if mark != marked {
			continue
		}
		// The parent of a marked process can be a service from before the lock, such as a tunnel.
		isOrphan := j.markOf(processInfo{pid: p.parent}) == unmarked
		isBackgroundTask := isOrphan && p.session == runner.session
		if j.isStep(p) || isBackgroundTask {
			roots = append(roots, p)
		}
	}
	return roots
}

func (j PipelineJob) isRunner(p processInfo) bool { return p.id().pid == j.Runner }

// isStep reports whether the runner has started a process.
func (j PipelineJob) isStep(p processInfo) bool {
	if j.Runner == 1 { // in a container job, the runner is outside, and this process only adopts orphans
		return p.parent == "0"
	}
	return p.parent == strconv.Itoa(j.Runner)
}

// isStepWithoutMark reports whether its parent alone shows that a process is a step of this job. GitHub's runner starts one
// Runner.Worker for each job. In other runners, one process can start the steps of several jobs.
func (j PipelineJob) isStepWithoutMark(p processInfo) bool {
	program, _ := os.ReadFile("/proc/" + p.parent + "/comm") // it is empty after an error
	return j.isStep(p) && string(program) == "Runner.Worker\n"
}

// marking is what the environment of a process says about its job.
type marking int

const (
	unmarked marking = iota // or it belongs to another user, so that its environment cannot be read
	marked
	replaced // the mark's variable has another value
	exempt   // it is this process, or has the variable Except
)

func (j PipelineJob) markOf(p processInfo) marking {
	if p.id().pid == os.Getpid() {
		return exempt
	}
	variables := environmentOf(p)
	name, want, _ := strings.Cut(j.Mark, "=")
	value, hasValue := variables[name]
	_, isExempt := variables[j.Except]
	switch {
	case isExempt:
		return exempt
	case !hasValue:
		return unmarked
	case value == want:
		return marked
	}
	return replaced
}

// startTicks returns when a process has started, in clock ticks since the boot.
func (p processInfo) startTicks() uint64 {
	ticks, _ := strconv.ParseUint(p.started, 10, 64)
	return ticks
}
