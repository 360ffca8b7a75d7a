package supervisor

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// asSupervisorEnv makes the test binary supervise its arguments.
const asSupervisorEnv = "DISTLOCK_TEST_AS_SUPERVISOR"

const timeout = time.Minute

func TestMain(m *testing.M) {
	if os.Getenv(asSupervisorEnv) == "" {
		if signal.Ignored(syscall.SIGHUP) { // as by nohup; the commands would inherit that, and could not trap it
			signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
		}
		os.Exit(m.Run())
	}
	signals := make(chan os.Signal, 64)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGCONT)
	s := &Supervisor{Signals: signals, Grace: timeout, LimitsForwarded: true, Logf: func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }}
	h := &remoteHold{}
	h.ctx, h.end = context.WithCancelCause(context.Background())
	path, _ := exec.LookPath(os.Args[1])
	_, err := s.Run(h, Command{Path: path, Args: os.Args[1:], Env: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr})
	s.PropagateCtrlC()
	fmt.Fprintf(os.Stderr, "supervised <%v>\n", err)
}

// remoteHold is a hold whose checks the test responds to.
type remoteHold struct {
	ctx context.Context
	end context.CancelCauseFunc
}

func (h *remoteHold) Context() context.Context { return h.ctx }

func (h *remoteHold) ValidUntil() time.Time {
	if h.ctx.Err() != nil {
		return time.Now()
	}
	return time.Now().Add(10 * time.Second)
}

func (h *remoteHold) Check(context.Context) error {
	conn, err := net.Dial("unix", "checks")
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	switch answer, _ := io.ReadAll(conn); string(answer) {
	case "held":
		return nil
	case "lost":
		h.end(lockerr.ErrLost)
		return lockerr.ErrLost
	}
	return lockerr.ErrUnavailable
}

// shell is an interactive bash on a pseudo-terminal, in which $run supervises a command.
type shell struct {
	t        *testing.T
	dir      string
	pid      int
	keyboard *os.File
	checks   *net.UnixListener

	mu     sync.Mutex
	screen strings.Builder
}

func newShell(t *testing.T, scripts map[string]string) *shell {
	t.Helper()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skipf("no interactive shell: %v", err)
	}
	dir, err := os.MkdirTemp("", "shell") //nolint:usetesting // the name of a test can be too long for a socket
	fixture.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	for name, script := range scripts {
		fixture.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(script+"\n"), 0o600))
	}
	s := &shell{t: t, dir: dir}
	s.checks, err = net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "checks")})
	fixture.Must(t, err)
	t.Cleanup(func() { _ = s.checks.Close() })
	s.start()
	return s
}

func (s *shell) start() {
	t, tty := s.t, s.openTerminal()
	self, err := os.Executable()
	fixture.Must(t, err)
	cmd := exec.Command("bash", "--norc", "--noprofile", "--noediting", "-i")
	cmd.Env = append(os.Environ(), asSupervisorEnv+"=1", "run="+self, "HISTFILE=/dev/null", "PS1=prompt>\n", "GORACE=atexit_sleep_ms=0")
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = s.dir, tty, tty, tty
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	fixture.Must(t, cmd.Start())
	fixture.Must(t, tty.Close())
	s.pid = cmd.Process.Pid
	go func() {
		for lines := bufio.NewScanner(s.keyboard); lines.Scan(); {
			s.mu.Lock()
			s.screen.WriteString(lines.Text() + "\n")
			s.mu.Unlock()
		}
	}()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the screen:\n%s", s.text())
		}
		for _, p := range processes() {
			if p.session == s.pid {
				_ = syscall.Kill(-p.group, syscall.SIGKILL)
			}
		}
		_, _ = cmd.Wait(), s.keyboard.Close()
	})
	s.shows("prompt>")
}

func (s *shell) openTerminal() *os.File {
	var err error
	if s.keyboard, err = os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		s.t.Skipf("no pseudo-terminal: %v", err)
	}
	fixture.Must(s.t, unix.IoctlSetPointerInt(int(s.keyboard.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(s.keyboard.Fd()), unix.TIOCGPTN)
	fixture.Must(s.t, err)
	tty, err := os.OpenFile("/dev/pts/"+strconv.Itoa(n), os.O_RDWR|unix.O_NOCTTY, 0)
	fixture.Must(s.t, err)
	return tty
}

func (s *shell) text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.screen.String()
}

func (s *shell) types(keys string) {
	s.t.Helper()
	_, err := s.keyboard.WriteString(keys)
	fixture.Must(s.t, err)
}

func (s *shell) shows(text string) {
	s.t.Helper()
	fixture.Until(s.t, "the screen shows "+text, func() bool { return strings.Contains(s.text(), text) })
}

// pids returns the process IDs that a script writes to a file, as one line.
func (s *shell) pids(file string) (pids []string) {
	s.t.Helper()
	fixture.Until(s.t, "the command has written "+file, func() bool {
		line, _ := os.ReadFile(filepath.Join(s.dir, file))
		pids = strings.Fields(string(line))
		return strings.HasSuffix(string(line), "\n")
	})
	return pids
}

func (s *shell) hasFile(name string) bool {
	_, err := os.Stat(filepath.Join(s.dir, name))
	return err == nil
}

func (s *shell) untilPrompt() {
	s.t.Helper()
	fixture.Until(s.t, "the shell has the terminal", func() bool {
		group, _ := unix.IoctlGetInt(int(s.keyboard.Fd()), unix.TIOCGPGRP)
		return group == s.pid
	})
}

// nextCheck waits until a supervisor checks its hold. Call the result with "held", "lost" or "unavailable".
func (s *shell) nextCheck() (answer func(string)) {
	s.t.Helper()
	fixture.Must(s.t, s.checks.SetDeadline(time.Now().Add(timeout)))
	conn, err := s.checks.Accept()
	if err != nil {
		s.t.Fatalf("the hold is not checked: %v", err)
	}
	return func(text string) {
		_, _ = io.WriteString(conn, text)
		_ = conn.Close()
	}
}

// confirmAll confirms every check from now on.
func (s *shell) confirmAll() {
	fixture.Must(s.t, s.checks.SetDeadline(time.Time{}))
	go func() {
		for conn, err := s.checks.Accept(); err == nil; conn, err = s.checks.Accept() {
			_, _ = io.WriteString(conn, "held")
			_ = conn.Close()
		}
	}()
}

func isStopped(pid string) bool { return readProcess(pid).state == "T" }

func allStopped(pids []string) bool {
	return !slices.ContainsFunc(pids, func(pid string) bool { return !isStopped(pid) })
}

func hasExited(pid string) bool { p := readProcess(pid); return p.group == 0 || !p.mayRun() }

func commandName(pid string) string {
	name, _ := os.ReadFile("/proc/" + pid + "/comm")
	return string(name)
}
