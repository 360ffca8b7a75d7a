package examples

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/schedulertest"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

// Each of these programs runs a snippet for every Unix time in its input. It prints the run's name, or "error:" and a message.
const (
	pythonYear = `import contextlib, datetime as real, sys, types
from collections.abc import Iterator
from datetime import timedelta, timezone
class datetime(real.datetime):
    @classmethod
    def now(cls, zone: real.tzinfo) -> real.datetime:
        return real.datetime.fromtimestamp(int(line), zone)
@contextlib.contextmanager
def record(lock: str, once: str, wait: int) -> Iterator[types.SimpleNamespace]:
    yield types.SimpleNamespace(token=once)
distlock = types.SimpleNamespace(hold=record)
send_invoices = print
for line in sys.stdin:
    try:
        exec(%q)
    except RuntimeError as error:
        print("error:", error)
`
	javaYear = `import java.time.*;
class Year {
    public static void main(String[] args) {
        for (java.util.Scanner input = new java.util.Scanner(System.in); input.hasNextLong();) {
            try {
                %s
                System.out.println(day);
            } catch (IllegalStateException e) {
                System.out.println("error: " + e.getMessage());
            }
        }
    }
}`
)

// A scheduler starts the scheduler page's snippets at 23:00 local time for a year. A name that repeats would be skipped.
func TestScheduledTask_YearInEachZone(t *testing.T) {
	t.Parallel()
	java := strings.Replace(firstBlock(t, "scheduler.md", "java"), "Instant.now()", "Instant.ofEpochSecond(input.nextLong())", 1)
	for program, source := range map[string]string{
		"python3": fmt.Sprintf(pythonYear, firstBlock(t, "scheduler.md", "python")),
		"java":    fmt.Sprintf(javaYear, java),
	} {
		t.Run(program, func(t *testing.T) {
			results := runForYear(t, program, source)
			for _, zone := range schedulertest.Zones {
				done := map[string]bool{}
				var outcomes []schedulertest.Outcome
				for _, start := range schedulertest.Starts(t, zone) {
					result := results[0]
					results = results[1:]
					outcome := schedulertest.Outcome{Start: start, Worked: !done[result]}
					if strings.HasPrefix(result, "error:") {
						outcome.Err = errors.New(result)
					}
					done[result] = true
					outcomes = append(outcomes, outcome)
				}
				schedulertest.Check(t, zone, outcomes)
			}
		})
	}
}

// runForYear returns the lines that a source file prints for the starts of all zones.
func runForYear(t *testing.T, program, source string) []string {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		suite.MissingTool(t, program, "add it to PATH")
	}
	var input strings.Builder
	for _, zone := range schedulertest.Zones {
		for _, start := range schedulertest.Starts(t, zone) {
			fmt.Fprintln(&input, start.Unix())
		}
	}
	file := filepath.Join(t.TempDir(), "year."+program) // Java requires the extension
	fixture.Must(t, os.WriteFile(file, []byte(source), 0o600))
	cmd := exec.CommandContext(t.Context(), program, file)
	cmd.Stdin = strings.NewReader(input.String())
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	fixture.Must(t, err)
	return strings.Split(string(out), "\n")
}
