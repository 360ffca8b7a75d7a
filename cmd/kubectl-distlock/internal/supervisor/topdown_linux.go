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

// A program stops its own children, and many need them until then. So a process gets SIGTERM only if it is the command,
// if its parent has exited, or if its parent is a shell that gets the signal too. A shell does not pass the signal on,
// and runs its trap only after its child has exited.

const (
	// pauseTimeout limits the wait for shells to stop, which takes long only on a busy machine.
	pauseTimeout = time.Second
	// maxPauses limits how often shells are paused that the paused ones have just forked.
	maxPauses = 4
)

// terminateFromTop sends SIGTERM to each process that is due and has not had that of this round. It returns false if it
// cannot see the processes.
//
// It pauses each shell before it signals it. A child that the shell was forking is then not missed, and a command of
// its trap is not mistaken for such a child.
func (s *Supervisor) terminateFromTop(round int) bool {
	sigterms := &s.shutdown.sigterms
	if !seesProcesses() || sigterms.group >= round {
		return false
	}
	var paused []processInfo
	deadline := time.Now().Add(min(pauseTimeout, s.untilDeadline()/2)) // SIGKILL must not be late
	tree := s.scanTree()
	if _, isVisible := tree[strconv.Itoa(s.pid)]; s.status == nil && !isVisible { // as with the mount option hidepid
		return false
	}
	due, shells := s.dueProcesses(tree, round)
	for range maxPauses {
		running := slices.DeleteFunc(shells, func(p processInfo) bool { return p.isStopped() || slices.ContainsFunc(paused, p.is) })
		if len(running) == 0 || s.job.frozen() { // a frozen shell must not be continued
			break
		}
		paused = append(paused, running...)
		pause(running, deadline)
		tree = s.scanTree()
		due, shells = s.dueProcesses(tree, round)
	}
	for _, p := range due {
		p.signal(syscall.SIGTERM)
	}
	if sigterms.scanned < round {
		tree = s.scanTree() // with the children that were forked meanwhile
	}
	sigterms.record(tree, due, round)
	for _, p := range slices.Backward(paused) { // children first, so that no shell sees its child stopped
		p.signal(syscall.SIGCONT)
	}
	return true
}

// pause stops processes in order, and waits for each until the deadline. After vfork, a parent can stop only while its
// child is running.
func pause(all []processInfo, deadline time.Time) {
	for _, p := range all {
		p.signal(syscall.SIGSTOP)
		for readProcess(p.pid).canExecute() && time.Now().Before(deadline) {
			<-time.After(time.Millisecond)
		}
	}
}

// processTree has the processes of a command, by PID.
type processTree map[string]processInfo

// scanTree omits the groups of a nested supervisor's command, which that supervisor signals.
func (s *Supervisor) scanTree() processTree {
	groups := groupsCreatedBy(s.pid, s.ownMark())
	if !s.groupGone {
		groups = append(groups, s.pid)
	}
	tree := processTree{}
	for _, p := range processes() {
		if slices.Contains(groups, p.group) || s.isCommand(p) {
			tree[p.pid] = p
		}
	}
	return tree
}

func (s *Supervisor) isCommand(p processInfo) bool { return s.status == nil && p.id().pid == s.pid }

// dueProcesses returns the processes that need SIGTERM now, parents first, and the shells among them.
func (s *Supervisor) dueProcesses(tree processTree, round int) (due, shells []processInfo) {
	sigterms := &s.shutdown.sigterms
	needsSignal := func(p processInfo) bool {
		leftToCommand := s.status == nil && p.group != s.pid && !s.isCommand(p) // as timeout(1) in a script
		return !leftToCommand && sigterms.processes[p.id()] < round
	}
	// While the command lives, it can start background work as a part of its shutdown.
	wasThere := func(p processInfo) bool { return s.status != nil || sigterms.scanned < round || sigterms.owed[p.id()] }
	children := map[string][]processInfo{}
	for _, p := range tree {
		_, hasParent := tree[p.parent]
		switch {
		case !needsSignal(p):
		case hasParent:
			children[p.parent] = append(children[p.parent], p)
		case wasThere(p):
			due = append(due, p)
		}
	}
	for i := 0; i < len(due); i++ {
		if p := due[i]; mayBeShell(programNames(p.pid)) {
			shells = append(shells, p)
			due = append(due, children[p.pid]...)
		}
	}
	return due, shells
}

// record notes the signals that were sent, and forgets the processes that have exited.
func (t *termination) record(tree processTree, signaled []processInfo, round int) {
	if t.scanned < round {
		t.scanned = round
		t.owed = map[processID]bool{}
		for _, p := range tree {
			t.owed[p.id()] = true
		}
	}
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
	commandLine, _ := os.ReadFile("/proc/" + pid + "/cmdline")
	args := strings.Split(string(commandLine), "\x00")
	if len(args) > 1 && strings.HasPrefix(path.Base(args[0]), "busybox") { // as in busybox sh
		args = args[1:]
	}
	if args[0] != "" {
		names = append(names, path.Base(args[0]))
	}
	return names
}
