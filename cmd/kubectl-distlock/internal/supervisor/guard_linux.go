package supervisor

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// guardName is the first argument of a guard, which is this program started again.
const guardName = "distlock-guard"

// A guard runs before main, so that it works in every program that supervises a command, and initializes little else.
func init() {
	if len(os.Args) == 3 && os.Args[0] == guardName {
		runGuard(os.Args[1], os.Args[2])
		os.Exit(0)
	}
}

// guard is a process that kills the command's processes if the supervisor dies, because nothing renews their hold then.
// The kernel kills only the command itself. A nil guard does nothing.
type guard struct {
	process *os.Process
	input   *os.File // which the kernel closes when the supervisor dies
	exited  chan struct{}
}

// startGuard starts a guard for the processes that have a mark. It returns nil if it cannot see them.
func startGuard(mark string) (*guard, error) {
	if !seesProcesses() {
		return nil, nil
	}
	session, err := unix.Getsid(0)
	if err != nil {
		return nil, err
	}
	output, input, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = output.Close() }()
	// Its own session and empty environment hide it from those who kill the supervisor by group or by variable.
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{guardName, strconv.Itoa(session), mark}, Env: []string{}, Dir: "/",
		Stdin: output, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if err := cmd.Start(); err != nil {
		_ = input.Close()
		return nil, err
	}
	g := &guard{process: cmd.Process, input: input, exited: make(chan struct{})}
	go func() {
		_ = cmd.Wait()
		close(g.exited)
	}()
	return g, nil
}

// follow names the command's process group. Zero means that the group is gone, so that its ID can be reused.
func (g *guard) follow(group int) {
	if g != nil {
		_, _ = fmt.Fprintln(g.input, group) // isWatching reports a guard that has exited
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

// dismiss ends the guard without letting it act.
func (g *guard) dismiss() {
	if g != nil {
		_ = g.process.Kill()
		<-g.exited
		_ = g.input.Close()
	}
}

// runGuard waits for the end of its input, and then kills the command's processes.
func runGuard(sessionID, mark string) {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT)
	group := 0
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		group, _ = strconv.Atoi(lines.Text())
	}
	if group > 1 {
		_ = syscall.Kill(-group, syscall.SIGKILL)
	}
	session, _ := strconv.Atoi(sessionID)
	for range maxScans { // new groups can appear
		others := groupsInSession(session, group, mark)
		if len(others) == 0 {
			return
		}
		for _, other := range others {
			_ = syscall.Kill(-other, syscall.SIGKILL)
		}
		<-time.After(fastPoll)
	}
}
