package supervisor

import (
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// A guard is this program, started again with one of these names as its first argument. A launcher starts a guard and
// exits.
const (
	guardName    = "distlock-guard"
	launcherName = "distlock-guard-launcher"
)

// dismissal is the group with which a guard exits without acting.
const dismissal = -1

// A guard runs before main, so that it works in every program that supervises a command, and initializes little else.
func init() {
	if len(os.Args) != 3 {
		return
	}
	switch os.Args[0] {
	case guardName:
		runGuard(os.Args[1], os.Args[2])
		os.Exit(0)
	case launcherName:
		_ = guardCommand(guardName, os.Args[1:], os.Stdin).Start() // the first guard remains
		os.Exit(0)
	}
}

// guard is a process that kills the command's processes if the supervisor dies, because nothing renews their hold then.
// The kernel kills only the command itself. A nil guard does nothing.
type guard struct {
	args     []string // the session and the mark
	process  *os.Process
	exited   chan struct{}
	inputs   []*os.File // which the kernel closes when the supervisor dies
	targets  targets
	detached bool
}

// targets is a message to a guard, which replaces the previous one. It names what to kill besides the groups that have the mark.
type targets struct {
	Group       int // the command's
	Sessions    []int
	OtherGroups []int
}

// startGuard starts a guard for the processes that have a mark. It returns nil if it cannot see them.
func startGuard(mark string) (*guard, error) {
	if !seesProcesses() {
		return nil, nil
	}
	g := &guard{args: []string{strconv.Itoa(ownSession()), mark}, exited: make(chan struct{})}
	cmd, err := g.start(guardName)
	if err != nil {
		return nil, err
	}
	g.process = cmd.Process
	go func() {
		_ = cmd.Wait()
		close(g.exited)
	}()
	return g, nil
}

// start starts a guard or a launcher, and adds its input.
func (g *guard) start(name string) (*exec.Cmd, error) {
	output, input, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = output.Close() }()
	cmd := guardCommand(name, g.args, output)
	if err := cmd.Start(); err != nil {
		_ = input.Close()
		return nil, err
	}
	g.inputs = append(g.inputs, input)
	return cmd, nil
}

// guardCommand has its own session and an empty environment, which hide it from those who kill the supervisor by its
// group or by a variable.
func guardCommand(name string, args []string, input *os.File) *exec.Cmd {
	return &exec.Cmd{
		Path: "/proc/self/exe", Args: append([]string{name}, args...), Env: []string{}, Dir: "/",
		Stdin: input, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
}

// detach adds a second guard that is no descendant of the supervisor. During a shutdown, the command's processes become
// orphans, so killing the supervisor's process tree would miss them, but not the first guard. That one is a child
// because an orphan stays a zombie in a container without an init process.
func (g *guard) detach() {
	if g == nil || g.detached {
		return
	}
	g.detached = true
	if cmd, err := g.start(launcherName); err == nil { // otherwise the first guard remains
		go func() { _ = cmd.Wait() }()
		g.send()
	}
}

// follow names the command's process group. Zero means that the group is gone, so that its ID can be reused.
func (g *guard) follow(group int) {
	if g == nil {
		return
	}
	g.targets.Group = group
	g.send()
}

// followAdopted names the adopted sessions and the noted groups. A guard cannot find them itself, because the command dies
// with the supervisor.
func (g *guard) followAdopted(sessions, groups []int) {
	if g == nil {
		return
	}
	if slices.Equal(sessions, g.targets.Sessions) && slices.Equal(groups, g.targets.OtherGroups) {
		return
	}
	g.targets.Sessions = sessions
	g.targets.OtherGroups = groups
	g.send()
}

func (g *guard) send() {
	message, _ := json.Marshal(g.targets) //nolint:errchkjson // it has only numbers
	for _, input := range g.inputs {
		_, _ = input.Write(message) // isWatching reports a guard that has exited
	}
}

// receive waits for the end of a guard's input, and returns the last complete message.
func receive(input io.Reader) (last targets) {
	messages := json.NewDecoder(input)
	for {
		var next targets
		if messages.Decode(&next) != nil {
			return last
		}
		last = next
	}
}

func (g *guard) isWatching() bool {
	if g == nil {
		return false
	}
	select {
	case <-g.exited:
		return false
	default:
		return true
	}
}

// dismiss ends the guards without letting them act.
func (g *guard) dismiss() {
	if g == nil {
		return
	}
	g.follow(dismissal)
	_ = g.process.Kill() // it might be stopped, or still starting
	<-g.exited
	for _, input := range g.inputs {
		_ = input.Close()
	}
}

// runGuard waits for the end of its input, and then kills the command's processes.
func runGuard(sessionID, mark string) {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT)
	doomed := receive(os.Stdin)
	if doomed.Group == dismissal {
		return
	}
	if doomed.Group > 1 {
		_ = syscall.Kill(-doomed.Group, syscall.SIGKILL)
	}
	signalGroups(doomed.OtherGroups, syscall.SIGKILL)
	session, _ := strconv.Atoi(sessionID)
	for range maxScans { // new groups can appear
		all := processes()
		others := append(markedGroups(all, session, doomed.Group, mark), groupsInSessions(all, doomed.Sessions...)...)
		if len(others) == 0 {
			return
		}
		signalGroups(others, syscall.SIGKILL)
		<-time.After(fastPoll)
	}
}
