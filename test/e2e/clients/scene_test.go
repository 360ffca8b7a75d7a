package clients

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const secret = "DISTLOCK_AGENT_SECRET=a secret of the tests"

// scene is a namespace with the lock "ledger" and an agent, for the drivers of one language.
type scene struct {
	*testing.T
	fixture.Workspace
	driver     []string
	kubeconfig string
	log        string // shared by the drivers
	agent      *process
	address    string // of the agent that new drivers use
}

func newScene(t *testing.T, driver []string, spec v1alpha1.DistLockSpec) *scene {
	t.Helper()
	namespace, dir := testEnv.Namespace(t), t.TempDir()
	s := &scene{
		T: t, Workspace: fixture.In(t, testEnv.Client(), namespace), driver: driver,
		kubeconfig: filepath.Join(dir, "kubeconfig"), log: filepath.Join(dir, "log"),
	}
	fixture.Must(t, testEnv.KubeconfigIn(namespace, s.kubeconfig))
	fixture.Must(t, os.WriteFile(s.log, nil, 0o600))
	s.CreateLock("ledger", fixture.Spec(spec))
	s.startAgent()
	return s
}

// startAgent starts an agent, which later drivers use.
func (s *scene) startAgent() {
	s.serve(s.kubeconfig, "agent", "--port", "0")
}

// startTestAgent starts an agent that has the locks "ledger" and "other" and no cluster, which later drivers use.
func (s *scene) startTestAgent() {
	s.serve(os.DevNull, "test-agent", "ledger", "other")
}

func (s *scene) serve(kubeconfig string, args ...string) {
	s.agent = start(s.T, append([]string{plugin}, args...), secret, "KUBECONFIG="+kubeconfig)
	words := strings.Fields(s.agent.expect("serving"))
	s.address = words[len(words)-1]
}

// shutDownAgent sends the first signal to an agent whose lock is held. It returns when another would count as the second.
func (s *scene) shutDownAgent() {
	s.Helper()
	waiter := s.waiter()
	s.agent.signal(syscall.SIGTERM)
	waiter.expect("Unavailable the agent is shutting down")
	faults.Pause(s.Context(), time.Second)
}

// expire asks the agent to end a hold as lost, and returns the status.
func (s *scene) expire(lock, body string) int {
	s.Helper()
	request, err := http.NewRequestWithContext(s.Context(), http.MethodPost, "http://"+s.address+"/test/expire/"+lock, strings.NewReader(body))
	fixture.Must(s, err)
	_, token, _ := strings.Cut(secret, "=")
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := http.DefaultClient.Do(request)
	fixture.Must(s, err)
	fixture.Must(s, response.Body.Close())
	return response.StatusCode
}

// intercept passes the requests of later drivers through a handler, which can forward them to the agent.
func (s *scene) intercept(handle func(w http.ResponseWriter, r *http.Request, agent http.Handler)) {
	agent := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, agent) }))
	s.Cleanup(server.Close)
	s.address = server.Listener.Addr().String()
}

// countLines counts the lines that the agent has sent to later drivers.
func (s *scene) countLines() *atomic.Int64 {
	lines := &atomic.Int64{}
	s.intercept(func(w http.ResponseWriter, r *http.Request, agent http.Handler) {
		agent.ServeHTTP(lineCounter{w, lines}, r)
	})
	return lines
}

// lineCounter counts a line once the driver's connection has it.
type lineCounter struct {
	http.ResponseWriter
	lines *atomic.Int64
}

func (w lineCounter) Write(data []byte) (int, error) {
	n, err := w.ResponseWriter.Write(data)
	_ = http.NewResponseController(w.ResponseWriter).Flush() // the driver may have ended
	w.lines.Add(int64(bytes.Count(data, []byte("\n"))))
	return n, err
}

// delayedWriter withholds a response until ready is closed or the request has ended.
type delayedWriter struct {
	http.ResponseWriter
	request context.Context
	ready   <-chan struct{}
}

func (w delayedWriter) WriteHeader(status int) {
	select {
	case <-w.ready:
	case <-w.request.Done():
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap lets the proxy flush a stream.
func (w delayedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// environment returns the variables of a driver.
func (s *scene) environment() []string {
	return []string{secret, "DISTLOCK_AGENT=" + s.address, "LOG=" + s.log, "PYTHONPATH=../../../clients/python"}
}

func (s *scene) client(environment ...string) *process {
	return start(s.T, s.driver, append(s.environment(), environment...)...)
}

// holder returns a driver that holds the lock.
func (s *scene) holder(options ...string) *process {
	s.Helper()
	p := s.client()
	p.do(strings.Join(append([]string{"hold ledger"}, options...), " "), "held")
	return p
}

// waiter returns a driver that is queued for the lock.
func (s *scene) waiter() *process {
	s.Helper()
	p := s.client()
	p.send("hold ledger")
	s.awaitWaiters(1)
	return p
}

func (s *scene) awaitWaiters(n int) {
	s.Helper()
	s.AwaitLock("ledger", fmt.Sprint("awaited by ", n), func(l *v1alpha1.DistLock) bool { return len(l.Status.Queue) == n })
}

// expectStillHeld gives a wrong release time to take effect, and then expects a driver to find the lock busy.
func (s *scene) expectStillHeld(p *process) {
	s.Helper()
	faults.Pause(s.Context(), 2*time.Second)
	p.do("hold ledger waitSeconds=0", "Busy")
}

func (s *scene) revoke() {
	s.Helper()
	run(s.T, "", []string{"KUBECONFIG=" + s.kubeconfig}, plugin, "revoke", "ledger")
}

// checkLog verifies that each holder has a greater token than the previous one, and that only the latest holder writes.
func (s *scene) checkLog(wantHolds int) {
	s.Helper()
	log, err := os.ReadFile(s.log)
	fixture.Must(s, err)
	var latest int64
	holds := 0
	for line := range strings.Lines(string(log)) {
		var event string
		var token int64
		_, err := fmt.Sscan(line, &event, &token)
		fixture.Must(s, err)
		switch {
		case event == "enter" && token > latest:
			latest = token
			holds++
		case event != "write" || token != latest:
			s.Fatalf("%q follows the token %d in\n%s", line, latest, log)
		}
	}
	if holds != wantHolds {
		s.Errorf("%d holds, want %d:\n%s", holds, wantHolds, log)
	}
}
