package supervisor

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// work has a child that ignores job control and one in its own process group. It writes the IDs of
// its supervisor and of all its processes.
const work = `sh -c 'trap "" TSTP TTIN TTOU; echo $$ >ignoring; exec sleep 1000' &
timeout 1000 sh -c 'echo $$ >grouped; exec sleep 1000' &
until [ -s ignoring ] && [ -s grouped ]; do sleep 0.01; done
trap ': >continued' CONT
read a <ignoring; read b <grouped; echo $PPID $$ $a $b >pids; echo started
while :; do wait; done`

// pager reads a key from the terminal once it has input.
const pager = `read line; read key </dev/tty; echo "key <$key>"; exec cat`

// prompt asks for a password as ssh and sudo do.
const prompt = `echo $PPID $$ >pids; stty -echo </dev/tty; echo asking >&2; read password </dev/tty; stty echo </dev/tty; echo "password <$password>" >&2`

// eachCommandLine runs a test with every combination of input, output and calling script. The line
// runs "sh command" under a supervisor.
func eachCommandLine(t *testing.T, command string, test func(t *testing.T, s *shell, line string)) {
	inputs := map[string]string{"terminal": "%s", "file": "%s </dev/null", "pipe": "echo data | %s"}
	outputs := map[string]string{"terminal": "", "file": " >out", "pipe": " | cat"}
	callers := map[string]string{"shell": "$run sh command", "script": "sh script"}
	for by, caller := range callers {
		var tests sync.WaitGroup // they mostly wait, so t.Parallel would run too few at a time
		for in, input := range inputs {
			for out, output := range outputs {
				tests.Go(func() {
					t.Run(fmt.Sprintf("from %s to %s by %s", in, out, by), func(t *testing.T) {
						s := newShell(t, map[string]string{"command": command, "script": `$run sh command; echo "script <continued>" >&2`})
						test(t, s, fmt.Sprintf(input, caller)+output)
					})
				})
			}
		}
		tests.Wait()
	}
}

// wantSuspended waits until the supervisor, which is the first process, has stopped. All others must
// have stopped before it.
func (s *shell) wantSuspended(pids []string) {
	s.t.Helper()
	fixture.Until(s.t, "the supervisor is stopped", func() bool { return isStopped(pids[0]) })
	if !allStopped(pids[1:]) {
		s.t.Fatal("the supervisor is stopped, and the command is running")
	}
	s.untilPrompt()
}

// wantResumed checks that the command stays stopped through a failed check, until one succeeds.
func (s *shell) wantResumed(pids []string) {
	s.t.Helper()
	for _, result := range []string{"unavailable", "held"} {
		answer := s.nextCheck()
		if !allStopped(pids[1:]) {
			s.t.Fatal("the command is running before the hold is confirmed")
		}
		answer(result)
	}
	fixture.Until(s.t, "the command is running", func() bool { return !slices.ContainsFunc(pids, isStopped) })
}

// Every stop signal that reaches the job stops all processes of the command before the supervisor, and
// they continue only after the hold is confirmed.
func TestJobControl_StopAndContinue(t *testing.T) {
	for _, c := range []struct {
		name, start, resume string
		signal              syscall.Signal // 0 types Ctrl-Z
	}{
		{"Ctrl-Z and fg", "", "fg", 0},
		{"SIGTSTP and bg", "", "bg", syscall.SIGTSTP},
		{"background SIGTSTP and fg", " &", "fg", syscall.SIGTSTP},
		{"background SIGTTIN and bg", " &", "bg", syscall.SIGTTIN},
		{"background SIGTTOU and fg", " &", "fg", syscall.SIGTTOU},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			eachCommandLine(t, work, func(t *testing.T, s *shell, line string) {
				s.types(line + c.start + "\n")
				pids := s.pids("pids")
				if c.signal == 0 {
					s.types("\x1a")
				} else {
					fixture.Must(t, syscall.Kill(-readProcess(pids[0]).group, c.signal))
				}
				s.wantSuspended(pids)
				s.types("wait; " + c.resume + "\n") // wait returns once the shell has seen the job stop
				s.wantResumed(pids)
			})
		})
	}
}

// A command whose hold was lost while it was stopped is killed without running again.
func TestJobControl_HoldLostWhileStopped(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"$run sh work", "$run sh work </dev/null | cat"} {
		s := newShell(t, map[string]string{"work": work})
		s.types(line + "\n")
		pids := s.pids("pids")
		s.types("\x1a")
		s.wantSuspended(pids)
		s.types("fg\n")
		s.nextCheck()("lost")
		s.shows("supervised <the command was stopped")
		if s.hasFile("continued") || slices.ContainsFunc(pids[1:], func(pid string) bool { return !hasExited(pid) }) {
			t.Errorf("%s: the command has run without its hold", line)
		}
	}
}

// Job control also stops a step that has its own session. That step is killed if the hold was lost meanwhile.
func TestJobControl_StepInOwnSession(t *testing.T) {
	t.Parallel()
	s := newShell(t, map[string]string{
		"command": "export others=\"$PPID $$\"; " + inOwnSession + "sh step; true",
		"step":    "echo $others $$ >pids; exec sleep 1000",
	})
	s.types("$run sh command\n")
	pids := s.pids("pids")
	s.types("\x1a")
	s.wantSuspended(pids)
	s.types("fg\n")
	s.wantResumed(pids)
	s.types("\x1a")
	s.wantSuspended(pids)
	s.types("fg\n")
	s.nextCheck()("lost")
	s.shows("supervised <the command was stopped")
	if !hasExited(pids[2]) {
		t.Error("the step has outlived its hold")
	}
}

// A pager keeps the terminal, and does not stop the supervisor.
func TestJobControl_Pager(t *testing.T) {
	t.Parallel()
	for _, command := range []string{work, prompt + "\n" + work} {
		s := newShell(t, map[string]string{"command": command, "pager": pager})
		s.types("$run sh command | sh pager\n")
		if command != work { // the pager must get the terminal back
			s.shows("asking")
			s.types("secret\n")
			s.shows("password <secret>")
		}
		s.types("q\n")
		s.shows("key <q>")
		if pids := s.pids("pids"); isStopped(pids[0]) {
			t.Error("the supervisor is stopped")
		}
	}
}

// A pager in the background stops the whole job.
func TestJobControl_PagerInBackground(t *testing.T) {
	t.Parallel()
	s := newShell(t, map[string]string{"work": work, "pager": pager})
	s.types("$run sh work | sh pager &\n")
	pids := s.pids("pids")
	s.wantSuspended(pids)
	s.types("wait; fg\n")
	s.wantResumed(pids)
	s.types("q\n")
	s.shows("key <q>")
}

// A command that prompts on /dev/tty gets the terminal. In the background, it stops the job until fg.
func TestJobControl_Prompt(t *testing.T) {
	for _, start := range []string{"", " &"} {
		t.Run("start"+start, func(t *testing.T) {
			t.Parallel()
			eachCommandLine(t, prompt, func(t *testing.T, s *shell, line string) {
				s.types(line + start + "\n")
				if start != "" {
					s.wantSuspended(s.pids("pids"))
					s.types("wait; fg\n")
					s.confirmAll()
				}
				s.shows("asking")
				s.types("secret\n")
				s.shows("password <secret>")
				s.shows("supervised <<nil>>")
			})
		})
	}
}

// A command substitution ignores the job control signals, which must not keep a prompt from working.
func TestJobControl_PromptInCommandSubstitution(t *testing.T) {
	t.Parallel()
	s := newShell(t, map[string]string{"prompt": prompt})
	s.types("output=$($run sh prompt)\n")
	s.shows("asking")
	s.types("secret\n")
	s.shows("password <secret>")
}

// A command that waits for a terminal that it can never get does not keep its lock forever.
func TestJobControl_PromptInOrphanedGroup(t *testing.T) {
	t.Parallel()
	s := newShell(t, map[string]string{"prompt": "until [ -e go ]; do sleep 0.01; done\n" + prompt})
	s.types("($run sh prompt &); : >go\n")
	s.shows("the command needs the terminal")
	s.shows("supervised <<nil>>")
}

// Ctrl-C ends the command and the calling script, whichever group has the terminal.
func TestJobControl_CtrlC(t *testing.T) {
	eachCommandLine(t, "echo $PPID $$ >pids; exec sleep 1000", func(t *testing.T, s *shell, line string) {
		s.types(line + "\n")
		pids := s.pids("pids")
		fixture.Until(s.t, "the command has started", func() bool { return strings.Contains(commandName(pids[1]), "sleep") })
		s.types("\x03")
		fixture.Until(s.t, "all have exited", func() bool { return hasExited(pids[0]) && hasExited(pids[1]) })
		s.untilPrompt()
		s.types("echo end-$?\n")
		s.shows("\nend-")
		if strings.Contains(s.text(), "script <continued>") {
			t.Error("the script has continued")
		}
	})
}

// The outer supervisor stops a nested one that is in another session without its knowledge. The nested one still continues
// every process of its command.
func TestJobControl_NestedInOwnSession(t *testing.T) {
	t.Parallel()
	for _, wrapper := range []string{"timeout 1h ", inOwnSession} {
		s := newShell(t, map[string]string{
			"outer": "export others=$PPID; exec " + inOwnSession + "$run sh inner",
			"inner": wrapper + "sh step; true",
			"step":  "mkfifo done; exec 3<>done; echo $others $$ >pids; read line <&3", // during a vfork, it would not show as stopped
		})
		s.types("$run sh outer\n")
		pids := s.pids("pids")
		s.types("\x1a")
		s.wantSuspended(pids)
		s.confirmAll()
		s.types("echo >done; fg\n")
		fixture.Until(t, "the step has finished", func() bool { return hasExited(pids[1]) })
	}
}

// Each of two nested supervisors confirms its own hold, and the inner command can prompt.
func TestJobControl_Nested(t *testing.T) {
	t.Parallel()
	s := newShell(t, map[string]string{"command": prompt + "; rm pids; echo answered\n" + work})
	s.types("$run $run sh command </dev/null\n")
	s.nextCheck()("held") // the inner one has stopped to get the terminal
	s.shows("asking")
	s.types("secret\n")
	s.shows("answered")
	pids := s.pids("pids")
	s.types("\x1a")
	s.wantSuspended(append([]string{readProcess(pids[0]).parent}, pids...))
	s.types("fg\n")
	s.nextCheck()("held")
	s.wantResumed(pids)
}

// script and su stop themselves when they learn that their step has stopped, which can be after they have been continued.
// The command still finishes.
func TestJobControl_ParentStopsAfterItsStep(t *testing.T) {
	t.Parallel()
	const asScript = "./script --fork --wait " // inOwnSession under another name
	// The step stops its parent, so that this always happens after the parent has been continued.
	const step = `sleep 1000 & trap 'sleep 0.1; kill -STOP $PPID $outer; kill $!; exit 0' CONT; echo $others $$ >pids; wait`
	for name, command := range map[string]string{
		"the command": "exec " + asScript + "sh step",
		"a child":     asScript + "sh step; true",
		"two parents": `ln -s "$(command -v timeout)" runuser; export outer=$$; exec ./runuser --foreground 1h ` + asScript + "sh step",
	} {
		for _, input := range []string{"", " </dev/null"} {
			t.Run(name+input, func(t *testing.T) {
				t.Parallel()
				s := newShell(t, map[string]string{"command": `export others=$PPID; ln -s "$(command -v setsid)" script; ` + command, "step": step})
				s.types("$run sh command" + input + "\n")
				pids := s.pids("pids")
				s.types("\x1a")
				s.wantSuspended(pids)
				s.confirmAll()
				s.types("fg\n")
				s.shows("supervised <<nil>>")
			})
		}
	}
}

// dumb-init and other programs react to Ctrl-Z with SIGSTOP. That suspends the job even right after fg.
func TestJobControl_ParentStopsOnPurpose(t *testing.T) {
	t.Parallel()
	s := newShell(t, map[string]string{
		"command": `export others="$PPID $$"; exec ` + inOwnSession + "sh step",
		"step":    "echo $others $$ >pids; exec sleep 1000",
	})
	s.types("$run sh command\n")
	pids := s.pids("pids")
	s.types("\x1a")
	s.wantSuspended(pids)
	s.types("fg\n")
	s.wantResumed(pids)
	readProcess(pids[1]).signal(syscall.SIGSTOP)
	s.wantSuspended(pids)
}
