package clients

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// process is an agent, or a driver: a program in testdata that runs one command per line with a client.
//
//	hold LOCK [OPTION=VALUE...]  acquires the lock, logs and prints "held TOKEN SLOT", and runs the following commands in
//	                             its block; then prints "ok", "failed", "canceled", or the client's error and its message
//	background LOCK [OPTION...]  starts a concurrent request, which logs its entry and a write; then prints as hold does
//	nest LOCK [OPTION...]        starts a concurrent request, which logs its entry and keeps the lock until join
//	nest-later LOCK [OPTION...]  starts a concurrent task, which waits for join to make that request
//	join                         lets that request finish, and prints as hold does
//	end, fail                    ends the block normally, or with an error of its own
//	exit CODE                    exits the process inside the block
//	write                        checks the hold, and logs and prints "written", or prints "Lost"
//	await-loss                   prints "notified" once the client has reported a loss on its own
//	block SECONDS                keeps the whole runtime busy, if the language allows that
//	cancel                       cancels the block, which ends it only in Python
//	cancel-on FILE               cancels the request that is waiting once the file exists
//	advance-clock                advances only the wall clock by a day, as a suspend does (Python and Node)
type process struct {
	t     *testing.T
	cmd   *exec.Cmd
	input io.WriteCloser
	lines chan string
}

func start(t *testing.T, command []string, environment ...string) *process {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Env = append(os.Environ(), environment...)
	cmd.Stderr = t.Output()
	input, err := cmd.StdinPipe()
	fixture.Must(t, err)
	output, err := cmd.StdoutPipe()
	fixture.Must(t, err)
	fixture.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	p := &process{t: t, cmd: cmd, input: input, lines: make(chan string, 100)}
	go func() {
		defer close(p.lines)
		for scanner := bufio.NewScanner(output); scanner.Scan(); {
			p.lines <- scanner.Text()
		}
	}()
	return p
}

// send writes commands at once, so that the driver's event loop need not run between them.
func (p *process) send(commands ...string) {
	p.t.Helper()
	_, err := fmt.Fprintln(p.input, strings.Join(commands, "\n"))
	fixture.Must(p.t, err)
}

// expect returns the rest of the next line, which must start with a prefix.
func (p *process) expect(prefix string) string {
	p.t.Helper()
	select {
	case line := <-p.lines:
		rest, found := strings.CutPrefix(line, prefix)
		if !found {
			p.t.Fatalf("printed %q, want %q", line, prefix)
		}
		return strings.TrimSpace(rest)
	case <-time.After(fixture.Timeout):
		p.t.Fatalf("never printed %q", prefix)
		return ""
	}
}

// do is send followed by expect.
func (p *process) do(command, prefix string) string {
	p.t.Helper()
	p.send(command)
	return p.expect(prefix)
}

// signal sends a signal. After SIGSTOP, it waits until the process has stopped, because its other threads keep running until
// the thread that receives the signal is scheduled.
func (p *process) signal(signal syscall.Signal) {
	p.t.Helper()
	fixture.Must(p.t, p.cmd.Process.Signal(signal))
	if signal != syscall.SIGSTOP {
		return
	}
	fixture.Until(p.t, "the process has stopped", func() bool {
		var status syscall.WaitStatus
		_, err := syscall.Wait4(p.cmd.Process.Pid, &status, syscall.WUNTRACED|syscall.WNOHANG, nil)
		return err == nil && status.Stopped()
	})
}

// awaitExit returns the exit code, and the remaining output.
func (p *process) awaitExit() (code int, output string) {
	p.t.Helper()
	for {
		select {
		case line, open := <-p.lines:
			if !open {
				_ = p.cmd.Wait() // the code is the result
				return p.cmd.ProcessState.ExitCode(), output
			}
			output += line + "\n"
		case <-time.After(fixture.Timeout):
			p.t.Fatalf("never exited, after printing %q", output)
		}
	}
}
