package clients

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
	"github.com/distlock-dev/distlock/lock"
)

// exampleScenarios use only the commands hold, write, end and fail, and the options waitSeconds and key.
var exampleScenarios = []scenario{
	{name: "Contention", spec: endless, holds: 10, play: func(s *scene) {
		first := s.holder()
		second := s.waiter()
		for range 9 {
			first.do("write", "written")
			first.do("end", "ok")
			second.expect("held")
			first.send("hold ledger")
			s.awaitWaiters(1)
			first, second = second, first
		}
	}},
	{name: "Busy", spec: endless, holds: 1, play: func(s *scene) {
		s.holder()
		other := s.client()
		other.do("hold ledger waitSeconds=0", "Busy")
		other.do("hold ledger waitSeconds=35", "Busy") // longer than the agent can take to respond
	}},
	{name: "BlockFails", spec: endless, holds: 2, play: func(s *scene) {
		var releases atomic.Int32
		s.intercept(func(w http.ResponseWriter, r *http.Request, agent http.Handler) {
			if r.Method == http.MethodDelete {
				releases.Add(1)
			}
			agent.ServeHTTP(w, r)
		})
		s.holder().do("fail", "failed")
		if got := releases.Load(); got != 1 {
			s.Errorf("sent %d DELETE requests, want 1", got)
		}
		s.holder("waitSeconds=0")
	}},
	{name: "Key", spec: v1alpha1.DistLockSpec{PerKey: true, MinFencingToken: 1<<53 + 1}, play: func(s *scene) {
		const key = `"naïve"/🔒`
		token := s.client().do("hold ledger key="+key, "held")
		held := s.AwaitLock(lock.Key("ledger", key), "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
		if want := fmt.Sprint(held.Status.Holders[0].FencingToken); token != want {
			s.Errorf("holds the token %s, want %s", token, want)
		}
		other := s.client()
		other.do("hold ledger waitSeconds=0 key="+key, "Busy")
		other.do("hold ledger key=other", "held")
	}},
	{name: "Invalid", spec: endless, play: func(s *scene) {
		p := s.client()
		p.do("hold missing", "Invalid")
		p.do("hold ledger?x", "Invalid")
		p.do("hold ledger waitSeconds=-60", "Invalid")
		s.client("DISTLOCK_AGENT_SECRET=wrong").do("hold ledger", "Invalid Authorization")
	}},
	{name: "ClusterUnavailable", spec: endless, play: func(s *scene) {
		s.intercept(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			http.Error(w, `{"error":"no API server"}`, http.StatusBadGateway)
		})
		s.client().do("hold ledger", "Unavailable no API server")
	}},
	{name: "AgentKilled", spec: endless, holds: 1, play: func(s *scene) {
		holder := s.holder()
		waiter := s.waiter()
		s.agent.signal(syscall.SIGKILL)
		waiter.expect("Unavailable")
		holder.do("write", "Lost")
		holder.do("end", "Lost")
		message := waiter.do("hold ledger", "Unavailable")
		if !strings.Contains(message, s.address) || !strings.Contains(message, "kubectl distlock agent") {
			s.Errorf("%q lacks the address or the remedy", message)
		}
	}},
	{name: "AgentStopping", spec: endless, holds: 1, play: func(s *scene) {
		holder := s.holder()
		s.shutDownAgent()
		s.agent.signal(syscall.SIGTERM) // the API server still confirms the hold, so only the stream reports this
		outcome := ""
		fixture.Until(s.T, "the check fails", func() bool {
			outcome = holder.do("write", "")
			return outcome != "written"
		})
		if outcome != "Lost the agent is shutting down" {
			s.Errorf("printed %q", outcome)
		}
	}},
	{name: "Revoked", spec: endless, holds: 2, play: func(s *scene) {
		holder := s.holder()
		s.revoke()
		holder.do("write", "Lost")
		next := s.client()
		next.do("hold ledger waitSeconds=0", "Busy") // a failed check does not release the lock
		holder.do("end", "Lost")
		next.do("hold ledger", "held")
	}},
	{name: "PausedWithAgent", spec: expiring, holds: 2, play: func(s *scene) {
		holder := s.holder()
		holder.do("write", "written")
		holder.signal(syscall.SIGSTOP)
		paused := s.replacePausedAgent()
		holder.send("write", "end")
		holder.signal(syscall.SIGCONT)
		paused.signal(syscall.SIGCONT)
		holder.expect("Lost")
		holder.expect("Lost")
	}},
	{name: "PausedWithAgent_BufferedConfirmation", spec: expiring, holds: 2, play: func(s *scene) {
		var withholds, confirmed atomic.Bool
		deliver := make(chan struct{})
		s.intercept(func(w http.ResponseWriter, r *http.Request, agent http.Handler) {
			if !withholds.CompareAndSwap(true, false) {
				agent.ServeHTTP(w, r)
				return
			}
			confirmation := httptest.NewRecorder()
			agent.ServeHTTP(confirmation, r)
			confirmed.Store(true)
			delayedWriter{w, r.Context(), deliver}.WriteHeader(confirmation.Code)
			_, _ = confirmation.Body.WriteTo(w) // the driver may have ended
		})
		holder := s.holder()
		withholds.Store(true)
		holder.send("write")
		fixture.Until(s.T, "the agent confirms the hold", confirmed.Load)
		holder.signal(syscall.SIGSTOP)
		close(deliver)
		s.replacePausedAgent()
		holder.signal(syscall.SIGCONT) // its agent stays paused, and so cannot report the loss
		holder.expect("Lost")
	}},
}

// replacePausedAgent pauses the agent, and returns it once a driver with another agent holds the lock.
func (s *scene) replacePausedAgent() *process {
	s.Helper()
	paused := s.agent
	paused.signal(syscall.SIGSTOP)
	s.startAgent()
	s.holder()
	return paused
}

// The Ruby, PHP and C# examples pass their language's checks, run the manual's code, and let no holder write after its
// successor has started.
func TestExamples_OtherLanguages_Weekly(t *testing.T) {
	for _, language := range []struct {
		name, driver, program string
		// build checks a source file together with the example, and returns the command that runs it.
		build func(t *testing.T, source string) []string
	}{
		{name: "ruby", driver: "driver.rb", program: "main.rb", build: buildRuby},
		{name: "php", driver: "driver.php", program: "main.php", build: buildPHP},
		{name: "csharp", driver: "Driver.cs", program: "Program.cs", build: buildCSharp},
	} {
		t.Run(language.name, func(t *testing.T) {
			t.Parallel()
			driver := language.build(t, filepath.Join("testdata", "examples", language.driver))
			for _, scenario := range exampleScenarios {
				t.Run(scenario.name, func(t *testing.T) {
					t.Parallel()
					s := newScene(t, driver, scenario.spec)
					scenario.play(s)
					if scenario.holds > 0 {
						s.checkLog(scenario.holds)
					}
				})
			}
			t.Run("Manual", func(t *testing.T) {
				source := filepath.Join(t.TempDir(), language.program)
				fixture.Must(t, os.WriteFile(source, []byte(documented(t, language.name)), 0o600))
				s := newScene(t, language.build(t, source), endless)
				s.CreateLock("orders", fixture.Spec(v1alpha1.DistLockSpec{PerKey: true}))
				s.client().expect("updating order 4711 with token")
			})
		})
	}
}

// exampleRuntime returns the path of a program from hack/example-runtimes.sh.
func exampleRuntime(t *testing.T, name string) string {
	t.Helper()
	path := filepath.Join(env.Root(t), "bin", "example-runtimes", name)
	if _, err := os.Stat(path); err != nil {
		suite.MissingTool(t, name, "run make example-runtimes")
	}
	return path
}

// buildRuby returns a command that checks each call against the RBS signatures.
func buildRuby(t *testing.T, source string) []string {
	const example = "../../../examples/ruby"
	ruby := exampleRuntime(t, "ruby")
	for _, file := range []string{example + "/distlock.rb", source} {
		if out := run(t, "", nil, ruby, "-wc", file); out != "Syntax OK\n" {
			t.Errorf("%s: %s", file, out)
		}
	}
	signatures := []string{"-r", "socket", "-I", example, "-I", "testdata/examples"}
	run(t, "", nil, slices.Concat([]string{exampleRuntime(t, "rbs")}, signatures, []string{"validate", "--silent"})...)
	return []string{
		"env", "RBS_TEST_TARGET=DistLock,DistLock::*,Driver", "RBS_TEST_OPT=" + strings.Join(signatures, " "), "RBS_TEST_LOGLEVEL=error",
		ruby, "-I", example, "-r", "rbs/test/setup", source,
	}
}

// buildPHP relies on strict_types, with which PHP checks each call against the declared types.
func buildPHP(t *testing.T, source string) []string {
	const example = "../../../examples/php"
	php := []string{exampleRuntime(t, "php"), "-n", "-d", "error_reporting=-1", "-d", "include_path=" + example}
	for _, file := range []string{example + "/distlock.php", source} {
		out := run(t, "", nil, slices.Concat(php, []string{"-l", file})...)
		if !strings.HasPrefix(out, "No syntax errors") {
			t.Errorf("%s: %s", file, out)
		}
	}
	return append(php, source)
}

func buildCSharp(t *testing.T, source string) []string {
	const runtimeConfig = `{"runtimeOptions": {"rollForward": "Major", "framework": {"name": "Microsoft.NETCore.App", "version": "8.0.0"}}}`
	program := filepath.Join(t.TempDir(), "program")
	run(t, "", nil, exampleRuntime(t, "csc"), "-langversion:12", "-nullable:enable", "-warn:9999", "-warnaserror",
		"-out:"+program+".dll", "../../../examples/csharp/DistLock.cs", source)
	fixture.Must(t, os.WriteFile(program+".runtimeconfig.json", []byte(runtimeConfig), 0o600))
	return []string{exampleRuntime(t, "dotnet"), program + ".dll"}
}
