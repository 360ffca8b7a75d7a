package clients

// This file runs the manual's request handlers in real web frameworks. Each handler is combined with a small application
// from testdata/frameworks, which has this protocol:
//
//   - It prints "serving PORT" once it is listening on the loopback interface.
//   - The locked work of a request prints "enter ID", waits, and prints "leave ID". ID is the end of the request's path.
//   - POST /finish/ID needs no lock. It ends the wait of that work, even if the work has yet to start.

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/suite"
)

const (
	applications = "testdata/frameworks"
	// callerCount exceeds the 256 carrier threads of a JVM, and the 40 worker threads of FastAPI.
	callerCount = 300
)

// Under 300 concurrent requests, some of whose callers hang up while they are waiting or holding, no two handlers overlap,
// every other caller is served, an endpoint without the lock keeps responding, and the lock ends up free.
func TestFrameworks_ConcurrentRequests_Weekly(t *testing.T) {
	for _, c := range []struct {
		name, method, path string
		command            func(*testing.T) []string
	}{
		{name: "FastAPIEndpoint", method: http.MethodPost, path: "/entries/", command: fastAPICommand},
		{name: "FastAPIStream", method: http.MethodGet, path: "/statements/", command: fastAPICommand},
		{name: "Express", method: http.MethodPost, path: "/entries/", command: expressCommand},
		{name: "JavaVirtualThreads", method: http.MethodPost, path: "/entries/", command: javaServerCommand},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := startWebService(newScene(t, c.command(t), endless))
			w.call(c.method, c.path)
			w.awaitEntry()
			for range callerCount - 1 {
				w.call(c.method, c.path)
			}
			fixture.Until(t, "all requests have reached the agent", func() bool { return w.requests.Load() == callerCount })
			w.hangUpWaiters()
			w.finishHolders()
			w.checkResponses()
			w.checkEnd()
		})
	}
}

// As many virtual threads as the agent serves can request one lock. An interrupt ends a wait, and never a release.
func TestFrameworks_VirtualThreads_Weekly(t *testing.T) {
	const agentLimit = 900
	s := &scene{T: t, driver: append(java21Command(t, applications+"/Waiters.java"), "Waiters", strconv.Itoa(agentLimit-1))}
	s.startTestAgent()
	requests := s.countOpenRequests()
	p := s.client()
	fixture.Until(t, "all requests have reached the agent", func() bool { return requests.Load() == agentLimit })
	p.do("continue", "the holder is still interrupted: true")
	p.expect("{InterruptedException=90, ran=809}")
}

// countOpenRequests counts the holders and waiters of later drivers.
func (s *scene) countOpenRequests() *atomic.Int64 {
	open := &atomic.Int64{}
	s.intercept(func(w http.ResponseWriter, r *http.Request, agent http.Handler) {
		if r.Method == http.MethodPost {
			open.Add(1)
			defer open.Add(-1)
		}
		agent.ServeHTTP(w, r)
	})
	return open
}

// webService is a running application and its callers. A caller's ID is its index.
type webService struct {
	*scene
	server   *process
	url      string
	requests *atomic.Int64 // that are open at the agent
	callers  []caller
	holder   int // the last caller whose work has started
}

type caller struct {
	hangUp context.CancelFunc
	result <-chan error
}

func hangsUpWaiting(id int) bool { return id%10 == 5 }

func hangsUpHolding(id int) bool { return id%30 == 0 }

func startWebService(s *scene) *webService {
	w := &webService{scene: s, requests: s.countOpenRequests()}
	w.server = s.client()
	w.url = "http://127.0.0.1:" + w.server.expect("serving")
	return w
}

// call starts the next caller.
func (w *webService) call(method, path string) {
	ctx, hangUp := context.WithCancel(w.Context())
	url := w.url + path + strconv.Itoa(len(w.callers))
	result := make(chan error, 1)
	go func() { result <- fetch(ctx, method, url) }()
	w.callers = append(w.callers, caller{hangUp: hangUp, result: result})
}

// fetch sends a request on a connection of its own. It fails unless the response is successful and complete.
func fetch(ctx context.Context, method, url string) error {
	request, err := http.NewRequestWithContext(ctx, method, url, http.NoBody)
	if err != nil {
		return err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d: %s", response.StatusCode, body)
	}
	return err
}

// finish lets a caller's work end, and so checks that the unrelated endpoint responds.
func (w *webService) finish(id int) {
	w.Helper()
	ctx, cancel := context.WithTimeout(w.Context(), fixture.Timeout)
	defer cancel()
	fixture.Must(w, fetch(ctx, http.MethodPost, w.url+"/finish/"+strconv.Itoa(id)))
}

func (w *webService) awaitEntry() {
	w.Helper()
	var err error
	w.holder, err = strconv.Atoi(w.server.expect("enter"))
	fixture.Must(w, err)
}

// hangUpWaiters disconnects some waiting callers. A framework may still run their work.
func (w *webService) hangUpWaiters() {
	for id, c := range w.callers {
		if hangsUpWaiting(id) {
			c.hangUp()
			w.finish(id)
		}
	}
}

// finishHolders ends the work of one holder after the other, until all callers that have kept waiting have had their turn.
// Work that overlaps another prints "enter" where "leave" is expected.
func (w *webService) finishHolders() {
	waiting := map[int]bool{}
	for id := range w.callers {
		if !hangsUpWaiting(id) {
			waiting[id] = true
		}
	}
	for {
		if hangsUpHolding(w.holder) {
			w.callers[w.holder].hangUp()
			faults.Pause(w.Context(), 500*time.Millisecond) // gives a wrong release time to take effect
		}
		w.finish(w.holder)
		w.server.expect("leave " + strconv.Itoa(w.holder))
		delete(waiting, w.holder)
		if len(waiting) == 0 {
			return
		}
		w.awaitEntry()
	}
}

func (w *webService) checkResponses() {
	for id, c := range w.callers {
		select {
		case err := <-c.result:
			hasHungUp := hangsUpWaiting(id) || hangsUpHolding(id)
			if err != nil && !hasHungUp {
				w.Errorf("caller %d: %v", id, err)
			}
		case <-time.After(fixture.Timeout):
			w.Fatalf("caller %d got no response", id)
		}
	}
}

// checkEnd expects the lock to become free while the server is running, and the last work, whose callers have hung up,
// not to overlap.
func (w *webService) checkEnd() {
	fixture.Until(w.T, "the agent has no holder or waiter", func() bool { return w.requests.Load() == 0 })
	w.AwaitLock("ledger", "free", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 0 && len(l.Status.Queue) == 0 })
	w.server.signal(syscall.SIGKILL)
	_, rest := w.server.awaitExit()
	var want strings.Builder
	for line := range strings.Lines(rest) {
		id, isEntry := strings.CutPrefix(line, "enter ")
		if isEntry {
			want.WriteString(line + "leave " + id)
		}
	}
	if rest != want.String() {
		w.Errorf("the last handlers have overlapped:\n%s", rest)
	}
}

// documentedHandler returns a block of the manual with a longer wait, because the test keeps the queue from moving.
func documentedHandler(t *testing.T, marker string) string {
	t.Helper()
	return strings.NewReplacer("wait=30", "wait=900", "waitSeconds: 30", "waitSeconds: 900", "waitSeconds(30)", "waitSeconds(900)").Replace(documented(t, marker))
}

func fastAPICommand(t *testing.T) []string {
	t.Helper()
	if _, err := os.Stat(pythonWithLibraries); err != nil {
		suite.MissingTool(t, "FastAPI", "run make test-tools")
	}
	program := `
import sys
sys.path.append("` + applications + `")
from typing import Annotated
import distlock
from fastapi import Depends
from fastapi.responses import StreamingResponse
from shop import app, read_entries, serve, store
` + documentedHandler(t, "fastapi-endpoint") + documentedHandler(t, "fastapi-stream") + "serve()"
	return []string{pythonWithLibraries, "-B", "-u", "-c", program}
}

func expressCommand(t *testing.T) []string {
	t.Helper()
	requireProgram(t, "node")
	modules := filepath.Join(env.Root(t), "bin", "node-tools", "node_modules")
	if _, err := os.Stat(filepath.Join(modules, "express")); err != nil {
		suite.MissingTool(t, "Express", "run make test-tools")
	}
	project := t.TempDir()
	fixture.Must(t, os.Symlink(modules, filepath.Join(project, "node_modules")))
	for name, text := range map[string]string{
		"distlock.mjs": readFile(t, "clients/node/distlock.mjs"),
		"shop.mjs":     readFile(t, "test/e2e/clients/"+applications+"/shop.mjs"),
		"main.mjs": `
import * as distlock from "./distlock.mjs";
import { app, serve, store } from "./shop.mjs";
` + documentedHandler(t, "express") + "serve();",
	} {
		fixture.Must(t, os.WriteFile(filepath.Join(project, name), []byte(text), 0o600))
	}
	return []string{"node", filepath.Join(project, "main.mjs")}
}

func javaServerCommand(t *testing.T) []string {
	t.Helper()
	source := filepath.Join(t.TempDir(), "Main.java")
	fixture.Must(t, os.WriteFile(source, []byte(`
import dev.distlock.DistLock;
import java.util.concurrent.Executors;

public class Main extends Shop {
  public static void main(String[] arguments) throws Exception {
    var server = newServer();
`+documentedHandler(t, "java-server")+`
    serve(server);
  }
}`), 0o600))
	return append(java21Command(t, source, applications+"/Shop.java"), "Main")
}

// java21Command compiles the client and sources, and returns a command that lacks only the main class. Later versions
// of Java free the carrier of a selecting thread, so they would not show a starving holder.
func java21Command(t *testing.T, sources ...string) []string {
	t.Helper()
	classes := t.TempDir()
	javac := []string{exampleRuntime(t, "javac21"), "-Xlint:all", "-Werror", "-d", classes, "../../../clients/java/DistLock.java"}
	run(t, "", nil, append(javac, sources...)...)
	return javaCommand(exampleRuntime(t, "java21"), classes)
}
