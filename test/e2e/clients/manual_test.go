package clients

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// documented returns the code block that follows a marker on one of the agent's pages.
func documented(t *testing.T, marker string) string {
	t.Helper()
	var pages []byte
	for _, name := range []string{"services/agent.md", "services/python.md", "services/node.md", "services/java.md", "services/other-languages.md", "reference/agent.md"} {
		page, err := os.ReadFile(filepath.Join(env.Root(t), "docs", name))
		fixture.Must(t, err)
		pages = append(pages, page...)
	}
	example := regexp.MustCompile("(?s)<!-- " + marker + ": .*?```[a-z]+\n(.*?)```").FindSubmatch(pages)
	if example == nil {
		t.Fatalf("no page has the example %q", marker)
	}
	return string(example[1])
}

// The manual's test passes without a cluster.
func TestTestAgent_DocumentedTest(t *testing.T) {
	t.Parallel()
	requireProgram(t, "python3")
	root, project := env.Root(t), t.TempDir()
	fixture.Must(t, os.WriteFile(filepath.Join(project, "test_ledger.py"), []byte(documented(t, "test-agent")), 0o600))
	fixture.Must(t, os.Symlink(plugin, filepath.Join(project, "kubectl-distlock")))
	environment := []string{"KUBECONFIG=" + os.DevNull, "PATH=" + project + ":" + os.Getenv("PATH"), "PYTHONPATH=" + filepath.Join(root, "clients", "python")}
	if out := run(t, project, environment, "python3", "-B", "-m", "unittest"); !strings.Contains(out, "Ran 1 test") {
		t.Errorf("printed %q", out)
	}
}

// After a loss or a cancellation, the manual's function stops a long await before the block ends, and leaves no task behind.
func TestManual_AsyncioStopsAfterLoss(t *testing.T) {
	t.Parallel()
	requireProgram(t, "python3")
	s := &scene{T: t}
	s.startTestAgent()
	p := start(t, []string{"python3", "-B", "-u", "-c", "import asyncio, distlock\n" + documented(t, "while-held") + `
async def endless(on_start):
    try:
        on_start()
        await asyncio.Event().wait()
    finally:
        await asyncio.sleep(0)
        print("stopped")
async def request(work):
    async with distlock.hold("ledger") as hold:
        try:
            print(await while_held(hold, work))
        except BaseException as error:
            print(type(error).__name__)
            raise
async def main():
    for work in [asyncio.sleep(0, "result"), endless(lambda: task.cancel()), endless(lambda: print("working"))]:
        task = asyncio.create_task(request(work))
        await asyncio.gather(task, return_exceptions=True)
    print(len(asyncio.all_tasks()), "task")
asyncio.run(main())`}, s.environment()...)
	for _, line := range []string{"result", "stopped", "CancelledError", "working"} {
		p.expect(line)
	}
	s.expire("ledger", "")
	for _, line := range []string{"stopped", "Lost", "1 task"} {
		p.expect(line)
	}
}

// A periodic task that consists of the manual's code runs again after a loss.
func TestManual_JavaSurvivesLoss(t *testing.T) {
	t.Parallel()
	source := filepath.Join(t.TempDir(), "Periodic.java")
	fixture.Must(t, os.WriteFile(source, []byte(`
import dev.distlock.DistLock;
import java.util.*;
import java.util.concurrent.*;

public class Periodic {
  static final List<String> entries = List.of("rent", "power");
  static final Scanner input = new Scanner(System.in);

  static void book(String entry, long token) {
    System.out.println(entry);
    input.nextLine();
  }

  public static void main(String[] arguments) {
    Runnable task = () -> {`+documented(t, "java")+`};
    Executors.newScheduledThreadPool(1).scheduleAtFixedRate(task, 0, 10, TimeUnit.MILLISECONDS);
  }
}`), 0o600))
	classes, compile := javaClasses(t, source)
	compile(t)
	s := &scene{T: t}
	s.startTestAgent()
	p := start(t, javaCommand("java", classes, "Periodic"), s.environment()...)
	p.expect("rent")
	s.expire("ledger", "")
	p.do("continue", "rent")
	p.do("continue", "power")
}

// The first program of the Java page compiles and books its entries.
func TestManual_JavaProgram(t *testing.T) {
	t.Parallel()
	source := filepath.Join(t.TempDir(), "Main.java")
	fixture.Must(t, os.WriteFile(source, []byte(documented(t, "java-main")), 0o600))
	classes, compile := javaClasses(t, source)
	compile(t)
	s := &scene{T: t}
	s.startTestAgent()
	if out := run(t, classes, s.environment(), javaCommand("java", classes, "Main")...); !strings.Contains(out, "booking power with token ") {
		t.Errorf("printed %q", out)
	}
}
