package supervisor

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// This file decides which of a command's processes get SIGTERM. A pipeline's job is stopped in the same order.
//
// A server stops its own workers, and needs them until then, so the signal must not go to the whole process group. A shell
// does the opposite: it passes no signal on, and runs its trap only after its child has exited. So a process gets SIGTERM
// if it is the command, if its parent has exited, or if its parent is a shell that gets the signal too:
//
//	sh deploy.sh          now, as the command
//	└─ tofu apply         now, as the child of a shell
//	   └─ provider        only if tofu exits and leaves it behind
//
// The provider is "owed" a signal. The supervisor keeps calling terminateFromTop, and the signal is "due" once tofu has exited.
//
// Many programs abort at a second SIGTERM, so those calls must not signal a process twice. They share a "round", which
// advances only when the supervisor itself receives another SIGTERM. A process gets at most one signal per round.
//
// None of this protects the lock. SIGKILL goes to every process before the hold ends; see advanceShutdown.

const (
	// pauseTimeout limits the wait for shells to stop, which takes long only on a busy machine.
	pauseTimeout = time.Second
	// maxPauses limits how often shells are paused that the paused ones have just forked.
	maxPauses = 4
)

// stoppable is the work that is being stopped: the command of a Supervisor, or the job of a JobStop.
type stoppable interface {
	// scanTree returns its present processes.
	scanTree() processTree
	// isExempt reports whether a process must get no further signal in a round.
	isExempt(p processInfo, round int) bool
	// belongsToShutdown reports whether an orphan is part of the response to the round's signal.
	belongsToShutdown(p processInfo, round int) bool
	// pausable returns the shells that may be stopped, in the order in which to stop them.
	pausable(shells []processInfo) []processInfo
}

// terminateFromTop sends the SIGTERMs that are due in a round. If it returns false, it has sent none, because /proc does
// not show the command or the whole group has had this round's signal.
func (s *Supervisor) terminateFromTop(round int) bool {
	sigterms := &s.shutdown.sigterms
	if !seesProcesses() || sigterms.group >= round {
		return false
	}
	deadline := time.Now().Add(min(pauseTimeout, s.untilDeadline()/2)) // SIGKILL must not be late
	tree := s.scanTree()
	_, isVisible := tree[strconv.Itoa(s.pid)]
	if s.commandRuns() && !isVisible { // as with the mount option hidepid
		return false
	}

	due, paused := pauseShells(s, tree, round, deadline)
	isNewRound := sigterms.scanned < round
	if isNewRound {
		s.sessions.exposeAll(syscall.SIGTERM)
	} else {
		s.sessions.exposeBelow(due)
	}
	for _, p := range due {
		s.terminateProcess(p.id().pid, syscall.SIGTERM)
	}
	if isNewRound {
		sigterms.beginRound(round, s.scanTree()) // with the children that were forked meanwhile
	}
	sigterms.recordSignals(due, round)
	resume(paused)
	return true
}

// pauseShells stops the shells that are due, so that they cannot fork between the scan and their signal. Otherwise a new
// step of the script would be missed, or a command of its trap would be mistaken for such a step. It returns the processes
// that are due as of then, and the shells that the caller must continue, parents first.
func pauseShells(work stoppable, tree processTree, round int, deadline time.Time) (due, paused []processInfo) {
	due, shells := dueProcesses(work, tree, round)
	for range maxPauses {
		running := slices.DeleteFunc(work.pausable(shells), func(p processInfo) bool { return p.isStopped() || slices.ContainsFunc(paused, p.is) })
		if len(running) == 0 {
			break
		}
		paused = append(paused, running...)
		pause(running, deadline)
		due, shells = dueProcesses(work, work.scanTree(), round)
	}
	return due, paused
}

// pausable returns the shells that can be stopped without causing a SIGHUP. The kernel sends that signal to a process group
// that becomes orphaned while one of its members is stopped. The command's group becomes orphaned when the command exits,
// so the command must be the first to stop. The group of a session's leader is orphaned from the start.
func (s *Supervisor) pausable(shells []processInfo) (safe []processInfo) {
	if s.job.frozen() { // a frozen shell must not be continued
		return nil
	}
	if i := slices.IndexFunc(shells, s.isCommand); i >= 0 {
		safe = append(safe, shells[i])
	}
	commandStays := !s.commandRuns() || len(safe) > 0
	for _, p := range shells {
		staysWithCommand := p.group == s.pid && commandStays
		isSafe := p.group == p.session || staysWithCommand
		if isSafe && !s.isCommand(p) {
			safe = append(safe, p)
		}
	}
	return safe
}

// pause stops processes in order, and waits for each until the deadline. After vfork, a parent can stop only while its
// child is running.
func pause(all []processInfo, deadline time.Time) {
	for _, p := range all {
		if isDenied(p.id().pid) {
			continue
		}
		p.signal(syscall.SIGSTOP)
		for readProcess(p.pid).canExecute() && time.Now().Before(deadline) {
			<-time.After(time.Millisecond)
		}
	}
}

// resume continues paused shells. Children come first, so that no shell sees its child stopped.
func resume(paused []processInfo) {
	for _, p := range slices.Backward(paused) {
		p.signal(syscall.SIGCONT)
	}
}

// processTree has the processes of a command, by PID.
type processTree map[string]processInfo

// scanTree adopts new sessions, and returns the command's processes. It omits the groups of a nested supervisor's command,
// which that supervisor signals.
func (s *Supervisor) scanTree() processTree {
	all := processes()
	s.adoptSessionsAmong(all)
	return s.treeOf(all, s.ownGroupsAmong(all))
}

// treeOf returns the command, and the members of its own process group and of the other groups.
func (s *Supervisor) treeOf(all []processInfo, otherGroups []int) processTree {
	groups := append(s.commandGroup(), otherGroups...)
	tree := processTree{}
	for _, p := range all {
		if slices.Contains(groups, p.group) || s.isCommand(p) {
			tree[p.pid] = p
		}
	}
	return tree
}

func (s *Supervisor) isCommand(p processInfo) bool { return s.commandRuns() && p.id().pid == s.pid }

// dueProcesses returns the processes that need SIGTERM now, parents first, and the shells among them. It begins with the
// roots, which are the command and the orphans, and descends through shells.
func dueProcesses(work stoppable, tree processTree, round int) (due, shells []processInfo) {
	children := map[string][]processInfo{}
	for _, p := range tree {
		if work.isExempt(p, round) {
			continue
		}
		if _, hasParent := tree[p.parent]; hasParent {
			children[p.parent] = append(children[p.parent], p)
		} else if !work.belongsToShutdown(p, round) {
			due = append(due, p)
		}
	}
	for i := 0; i < len(due); i++ { // due grows
		if p := due[i]; mayBeShell(programNames(p.pid)) {
			shells = append(shells, p)
			due = append(due, children[p.pid]...)
		}
	}
	return due, shells
}

// isExempt reports whether a process has had this round's signal, or is in a group that the running command has created,
// as timeout(1) does in a script. The command stops such a group itself, unless it is in a step's own session.
func (s *Supervisor) isExempt(p processInfo, round int) bool {
	inOtherGroup := p.group != s.pid && !s.isCommand(p) && !s.sessions.has(p)
	leftToCommand := s.commandRuns() && inOtherGroup
	return s.shutdown.sigterms.processes[p.id()] >= round || leftToCommand
}

// belongsToShutdown reports whether the running command has started an orphan after its signal, as a trap can. For an
// orphan in an undecided session, it is enough that the launcher is running.
func (s *Supervisor) belongsToShutdown(p processInfo, round int) bool {
	sigterms := &s.shutdown.sigterms
	starterRuns := s.commandRuns() || s.sessions.isUndecided(p)
	return starterRuns && sigterms.scanned >= round && !sigterms.owed[p.id()]
}

// beginRound notes that every existing process is owed a signal.
func (t *termination) beginRound(round int, tree processTree) {
	t.scanned = round
	t.owed = map[processID]bool{}
	for _, p := range tree {
		t.owed[p.id()] = true
	}
}

// recordSignals notes the signals that were sent, and forgets the processes that have exited.
func (t *termination) recordSignals(signaled []processInfo, round int) {
	if t.processes == nil {
		t.processes = map[processID]int{}
	}
	for _, p := range signaled {
		t.processes[p.id()] = round
		delete(t.owed, p.id())
	}
	maps.DeleteFunc(t.owed, func(id processID, _ bool) bool { return !id.exists() })
	maps.DeleteFunc(t.processes, func(id processID, _ int) bool { return !id.exists() })
}

// commandMayBeShell reports whether the running command may be a shell.
func (s *Supervisor) commandMayBeShell() bool {
	return !seesProcesses() || mayBeShell(programNames(strconv.Itoa(s.pid)))
}

// shellName also matches names such as -bash, bash-5.2, ksh93, .zsh-wrapped and "dash (deleted)".
var shellName = regexp.MustCompile(`^[^a-z]*(sh|ash|bash|rbash|dash|hush|[lmo]?ksh|pdksh|zsh|yash|posh|fish|t?csh)([^a-z]|$)`)

// mayBeShell reports whether one of a program's names is that of a shell, or it has none.
func mayBeShell(names []string) bool {
	return len(names) == 0 || slices.ContainsFunc(names, shellName.MatchString)
}

// programNames returns the names of a process's executable and of its first argument, as far as they can be read. The
// executable of another user's process cannot, and that of busybox does not name the applet.
func programNames(pid string) (names []string) {
	if executable, err := os.Readlink("/proc/" + pid + "/exe"); err == nil {
		names = append(names, path.Base(executable))
	}
	args := strings.Split(commandLine(pid), "\x00")
	if len(args) > 1 && strings.HasPrefix(path.Base(args[0]), "busybox") { // as in busybox sh
		args = args[1:]
	}
	if args[0] != "" {
		names = append(names, path.Base(args[0]))
	}
	return names
}

// commandLine returns the arguments of a process, each followed by a zero byte, or "" if they cannot be read.
func commandLine(pid string) string {
	text, _ := os.ReadFile("/proc/" + pid + "/cmdline")
	return string(text)
}
