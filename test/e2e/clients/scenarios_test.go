package clients

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const (
	// pastLease is in seconds, and outlasts every deadline under fixture.SteadyLease.
	pastLease = fixture.SteadyLeaseSeconds - 1
	// endlessLease rules out that an expiry is what frees a lock.
	endlessLease = 3600

	// The drivers for the asynchronous forms of the clients.
	asyncio   = "python3-async"
	callAsync = "java-async"
)

var (
	expiring     = v1alpha1.DistLockSpec{LeaseDurationSeconds: fixture.SteadyLeaseSeconds, Remember: 10}
	endless      = v1alpha1.DistLockSpec{LeaseDurationSeconds: endlessLease, Remember: 10}
	blockAWhile  = "block " + strconv.Itoa(pastLease)
	asynchronous = []string{asyncio, callAsync}
)

// scenario runs with each client.
type scenario struct {
	name string
	spec v1alpha1.DistLockSpec
	// holds is the number of exclusive holds that the shared log must show. It is 0 if holds may overlap.
	holds int
	// except is a language to which the scenario does not apply, and why.
	except, because string
	// also has the asynchronous drivers that run it too.
	also []string
	play func(s *scene)
}

var scenarios = []scenario{
	{name: "Contention", also: asynchronous, spec: endless, holds: 25, play: func(s *scene) {
		var clients []*process
		for range 5 {
			p := s.client()
			p.send(slices.Repeat([]string{"hold ledger", "write", "write", "end"}, 5)...)
			clients = append(clients, p)
		}
		for _, p := range clients {
			for _, line := range slices.Repeat([]string{"held", "written", "written", "ok"}, 5) {
				p.expect(line)
			}
		}
	}},
	{name: "HolderKilled", spec: endless, holds: 2, play: func(s *scene) {
		holder := s.holder()
		next := s.waiter()
		holder.signal(syscall.SIGKILL)
		next.expect("held")
		next.do("write", "written")
	}},
	{name: "AgentKilled", spec: expiring, holds: 2, play: func(s *scene) {
		holder := s.holder()
		waiter := s.waiter()
		s.agent.signal(syscall.SIGKILL)
		holder.do("await-loss", "notified")
		waiter.expect("Unavailable")
		message := waiter.do("hold ledger", "Unavailable")
		if s.driver[0] == "java" && !strings.Contains(message, "[caused by java.net.ConnectException") {
			s.Errorf("%q lacks its cause", message)
		}
		for _, want := range []string{s.address, "kubectl distlock agent", "kubectl distlock test-agent"} {
			if !strings.Contains(message, want) {
				s.Errorf("%q lacks %q", message, want)
			}
		}
		s.startAgent()
		s.holder()
		holder.do("write", "Lost")
		holder.do("end", "Lost")
	}},
	{name: "AgentPaused", spec: expiring, holds: 2, play: func(s *scene) {
		holder := s.holder()
		holder.send("await-loss")
		s.agent.signal(syscall.SIGSTOP)
		s.startAgent()
		s.holder()
		if len(holder.lines) == 0 {
			s.Error("the next holder has started before the loss was reported")
		}
		holder.expect("notified")
		holder.do("write", "Lost")
		holder.do("fail", "failed") // its own error wins
	}},
	{name: "AgentShuttingDown", spec: endless, holds: 1, play: func(s *scene) {
		holder := s.holder("once=work")
		s.shutDownAgent()
		holder.do("write", "written")
		holder.do("end", "ok")
		if code, _ := s.agent.awaitExit(); code != 0 {
			s.Errorf("the agent exited with code %d", code)
		}
		s.startAgent()
		s.client().do("hold ledger once=work", "AlreadyDone")
	}},
	{name: "AgentStopping", also: asynchronous, spec: endless, holds: 1, play: func(s *scene) {
		holder := s.holder()
		s.shutDownAgent()
		s.agent.signal(syscall.SIGTERM)
		holder.do("await-loss", "notified")
		holder.do("end", "Lost the lock was lost: the agent is shutting down")
	}},
	{name: "Revoked", also: asynchronous, spec: v1alpha1.DistLockSpec{LeaseDurationSeconds: 2 * fixture.SteadyLeaseSeconds}, holds: 2, play: func(s *scene) {
		holder := s.holder()
		next := s.client()
		next.do("hold ledger waitSeconds=0", "Busy") // so that its start does not use up the revoked lease
		s.revoke()
		holder.do("await-loss", "notified")
		s.expectStillHeld(next) // the client keeps the lock until its block ends
		holder.do("write", "Lost")
		holder.do("end", "Lost")
		next.do("hold ledger", "held")
	}},
	{name: "HolderBlocked", spec: expiring, holds: 2, play: func(s *scene) {
		holder := s.holder("once=work")
		next := s.waiter()
		holder.send(blockAWhile, "write")
		holder.expect("written")
		holder.send(blockAWhile, "end")
		holder.expect("ok")
		next.expect("held")
		holder.do("hold ledger once=work", "AlreadyDone")
	}},
	{name: "HolderPaused_SlowConfirmation", spec: expiring, holds: 2, play: func(s *scene) {
		var confirmations atomic.Int32
		s.intercept(func(w http.ResponseWriter, r *http.Request, agent http.Handler) {
			if r.Method == http.MethodGet {
				// The agent closes the first connection, as it does if the client has paused before sending its request.
				if confirmations.Add(1) == 1 {
					panic(http.ErrAbortHandler)
				}
				faults.Pause(r.Context(), pastLease*time.Second)
			}
			agent.ServeHTTP(w, r)
		})
		holder := s.holder()
		next := s.waiter()
		pause(holder)
		holder.do("write", "written")
		if confirmations.Load() == 0 {
			s.Error("the hold was restored without a confirmation")
		}
		holder.do("end", "ok")
		next.expect("held")
	}},
	{name: "HolderPaused_NoConfirmation", spec: expiring, holds: 2, play: func(s *scene) {
		s.intercept(func(w http.ResponseWriter, r *http.Request, agent http.Handler) {
			if r.Method == http.MethodGet {
				http.Error(w, `{"error":"no API server"}`, http.StatusBadGateway)
				return
			}
			agent.ServeHTTP(w, r)
		})
		holder := s.holder()
		pause(holder)
		holder.do("write", "Lost the lock was lost: no API server")
		next := s.client()
		s.expectStillHeld(next) // a client's own timer never releases the lock
		holder.do("end", "Lost")
		next.do("hold ledger", "held")
	}},
	{name: "HolderPaused_BufferedLines", spec: expiring, holds: 2, play: func(s *scene) {
		lines := s.countLines()
		holder := s.holder()
		holder.signal(syscall.SIGSTOP)
		read := lines.Load() + 1 // the last line may not be counted yet
		fixture.Until(s.T, "a line is buffered", func() bool { return lines.Load() > read })
		s.agent.signal(syscall.SIGSTOP)
		s.startAgent()
		s.holder()
		holder.send("write", "end")
		holder.signal(syscall.SIGCONT)
		holder.expect("Lost")
		holder.expect("Lost")
	}},
	{name: "WaiterPaused_BufferedGrant", spec: expiring, holds: 2, play: func(s *scene) {
		holder := s.holder()
		lines := s.countLines()
		waiter := s.waiter()
		waiter.signal(syscall.SIGSTOP)
		holder.do("end", "ok")
		fixture.Until(s.T, "the grant is buffered", func() bool { return lines.Load() > 0 })
		s.agent.signal(syscall.SIGSTOP)
		s.startAgent()
		s.holder()
		waiter.signal(syscall.SIGCONT)
		waiter.expect("Unavailable")
	}},
	{name: "MachineSuspended", also: []string{asyncio}, spec: endless, holds: 1, except: "java", because: "its clock cannot be replaced", play: func(s *scene) {
		s.intercept(func(w http.ResponseWriter, r *http.Request, agent http.Handler) {
			if r.Method == http.MethodGet {
				faults.Pause(r.Context(), time.Second) // a jump of the clock does not make a working agent count as silent
			}
			agent.ServeHTTP(w, r)
		})
		holder := s.holder()
		holder.send("advance-clock")
		holder.do("write", "written")
		s.agent.signal(syscall.SIGSTOP)
		holder.send("advance-clock")
		holder.do("write", "Lost")
	}},
	{name: "Busy", also: asynchronous, spec: endless, holds: 2, play: func(s *scene) {
		holder := s.holder()
		other := s.client()
		other.do("hold ledger waitSeconds=0", "Busy")
		trigger := filepath.Join(s.TempDir(), "cancel")
		other.send("cancel-on "+trigger, "hold ledger")
		s.awaitWaiters(1)
		fixture.Must(s, os.WriteFile(trigger, nil, 0o600))
		other.expect("canceled")
		s.awaitWaiters(0)
		holder.do("end", "ok")
		other.do("hold ledger waitSeconds=0", "held")
	}},
	{name: "Busy_AfterWait", spec: endless, holds: 1, play: func(s *scene) {
		s.holder()
		other := s.client()
		outcome := ""
		fixture.Until(s.T, "the API server responds within the wait", func() bool {
			outcome = other.do("hold ledger waitSeconds=2", "")
			return !strings.HasPrefix(outcome, "Unavailable")
		})
		if !strings.HasPrefix(outcome, "Busy") {
			s.Errorf("printed %q, want Busy", outcome)
		}
	}},
	{name: "Invalid", spec: v1alpha1.DistLockSpec{PerKey: true}, holds: 1, play: func(s *scene) {
		p := s.client()
		for _, request := range []string{"missing", "..", "ledger?x", "ledger/../ledger", "ledger leaseSeconds=1"} {
			p.do("hold "+request, "Invalid")
		}
		p.do("hold ledger key=null", "Invalid key: null: must be a string")
		s.client("DISTLOCK_AGENT_SECRET=wrong").do("hold ledger", "Invalid Authorization")
		s.client(secret+"\n").do("hold ledger", "Invalid DISTLOCK_AGENT_SECRET")
		s.client("DISTLOCK_AGENT=http://"+s.address).do("hold ledger", `Invalid DISTLOCK_AGENT`)
		p.do("hold ledger key=a", "held")
	}},
	{name: "Options", spec: v1alpha1.DistLockSpec{Slots: []string{"a", "b"}, MinFencingToken: 1<<53 + 1}, holds: 1, play: func(s *scene) {
		const reason = `"naïve"<\$1>🔒`
		got := s.client().do("hold ledger mode=Shared permits=2 leaseSeconds=77 aheadSeconds=5 link=https://example.com/ reason="+reason, "held")
		lock := s.AwaitLock("ledger", "attributed", func(l *v1alpha1.DistLock) bool { return len(l.Status.Attributions) == 1 })
		hold := lock.Status.Holders[0]
		want := strconv.FormatInt(hold.FencingToken, 10) + " a,b"
		if got != want || int64(float64(hold.FencingToken)) == hold.FencingToken {
			s.Errorf("holds %q, want %q, with a token that a float would round", got, want)
		}
		if hold.Mode != v1alpha1.Shared || ptr.Deref(hold.LeaseDurationSeconds, 0) != 77 {
			s.Errorf("stored %+v", hold)
		}
		attribution := lock.Status.Attributions[0]
		if attribution.Reason != reason || attribution.Link != "https://example.com/" {
			s.Errorf("stored %+v", attribution)
		}
	}},
	{name: "ProxyInEnvironment", spec: endless, holds: 1, play: func(s *scene) {
		proxy := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { s.Error("the proxy was used") }))
		s.Cleanup(proxy.Close)
		_, port, _ := strings.Cut(proxy.Listener.Addr().String(), ":")
		java := "JAVA_TOOL_OPTIONS=-Dhttp.nonProxyHosts= -Dhttp.proxyHost=127.0.0.1 -Dhttp.proxyPort=" + port + " -DsocksProxyHost=127.0.0.1 -DsocksProxyPort=" + port
		p := s.client("http_proxy="+proxy.URL, "HTTP_PROXY="+proxy.URL, "no_proxy=", "NO_PROXY=", "NODE_USE_ENV_PROXY=1", java)
		p.do("hold ledger", "held")
		p.do("end", "ok")
	}},
	{name: "Nested", also: []string{asyncio}, spec: endless, play: func(s *scene) {
		s.CreateLock("other")
		p := s.client()
		token := p.do("hold ledger", "held")
		p.do("hold other", "held")
		rejected := "Invalid"
		if s.driver[0] == "node" || slices.Contains(s.driver, "async") { // the request is not known to be the block's own
			rejected = "Busy"
		}
		p.do("hold ledger", rejected) // it would wait forever
		p.do("end", "ok")
		p.do("hold ledger waitSeconds=0", rejected)
		p.do("hold ledger reentrant=true", "held "+token)
		p.do("end", "ok")
		p.do("write", "written")
		p.do("end", "ok")
		p.do("hold ledger", "held")
	}},
	{name: "Nested_OtherHolder", spec: endless, play: func(s *scene) {
		s.CreateLock("other")
		s.holder()
		p := s.client()
		p.do("hold other", "held")
		p.do("hold ledger waitSeconds=0", "Busy")
	}},
	{name: "Nested_AgentUnderRun", spec: endless, play: func(s *scene) {
		s.serve(s.kubeconfig, "run", "ledger", "--", plugin, "agent", "--port", "0")
		p := s.client()
		p.do("hold ledger waitSeconds=0", "Invalid")
		p.do("hold ledger waitSeconds=0 reentrant=true", "held")
	}},
	{name: "Nested_OuterBlockEnds", also: []string{asyncio}, spec: endless, play: playNestingTable},
	{name: "Nested_OutermostBlockFails", also: []string{asyncio}, spec: endless, play: func(s *scene) {
		s.CreateLock("other", fixture.Spec(endless))
		s.CreateLock("third", fixture.Spec(endless))
		s.holder()
		p := s.client()
		p.do("hold other", "held")
		p.do("hold third", "held")
		p.send("nest ledger")
		s.awaitWaiters(1)
		p.do("end", "ok")
		p.do("fail", "failed")
		p.do("join", "Lost")
		s.awaitWaiters(0)
	}},
	{name: "ConcurrentRequests", also: []string{asyncio}, spec: endless, holds: 40, play: func(s *scene) {
		s.startTestAgent()
		p := s.client()
		p.send(slices.Repeat([]string{"background ledger"}, 40)...) // more than asyncio's executor has threads
		for range 40 {
			p.expect("ok")
		}
	}},
	{name: "Background_OutlivesBlock", also: []string{asyncio}, spec: endless, play: func(s *scene) {
		s.CreateLock("other", fixture.Spec(endless))
		holder := s.holder()
		waits := make(chan int, 10)
		s.intercept(func(w http.ResponseWriter, r *http.Request, agent http.Handler) {
			body, _ := io.ReadAll(r.Body) // an incomplete request has no wait
			r.Body = io.NopCloser(bytes.NewReader(body))
			var options struct{ WaitSeconds int }
			if json.Unmarshal(body, &options) == nil && options.WaitSeconds > 0 {
				waits <- options.WaitSeconds
			}
			agent.ServeHTTP(w, r)
		})
		p := s.client()
		p.do("hold other", "held")
		p.send("background ledger waitSeconds=600")
		s.awaitWaiters(1)
		faults.Pause(s.Context(), time.Second) // uses up some of the wait
		p.do("end", "ok")
		holder.do("end", "ok")
		p.expect("ok")
		first, second := <-waits, <-waits
		if first != 600 || second >= first || second < first/2 {
			s.Errorf("waited for %d seconds, and then for %d", first, second)
		}
	}},
	{name: "Background_EnclosingHoldLost", also: []string{asyncio}, spec: endless, play: func(s *scene) {
		s.startTestAgent()
		lease := "leaseSeconds=" + strconv.Itoa(endlessLease)
		s.client().do("hold other "+lease, "held")
		var requested atomic.Bool
		s.intercept(func(w http.ResponseWriter, r *http.Request, agent http.Handler) {
			if r.URL.Path == "/v1/locks/other" { // the response never arrives, so the client has to end the request
				requested.Store(true)
				w = delayedWriter{w, r.Context(), nil}
			}
			agent.ServeHTTP(w, r)
		})
		p := s.holder(lease)
		p.send("background other")
		fixture.Until(s.T, "the request is sent", requested.Load)
		s.expire("ledger", "")
		p.expect("Lost the enclosing")
		p.do("end", "Lost the lock was lost")
	}},
	{name: "TestAgent", also: asynchronous, spec: endless, play: func(s *scene) {
		expectStatus := func(want int, lock, body string) {
			s.Helper()
			if got := s.expire(lock, body); got != want {
				s.Fatalf("expiring %s %s: status %d, want %d", lock, body, got, want)
			}
		}
		expectStatus(http.StatusNotFound, "ledger", "") // the real agent has no such route
		s.startTestAgent()
		p := s.client()
		message := p.do("hold missing key=a", "Invalid")
		if !strings.HasSuffix(message, "test-agent include missing") {
			s.Errorf("%q does not advise the test agent's arguments", message)
		}
		for range 10 { // the very next check fails
			p.do("hold ledger key=user:42 once=work", "held")
			expectStatus(http.StatusConflict, "ledger", "")
			expectStatus(http.StatusNoContent, "ledger", `{"key": "user:42"}`)
			p.do("write", "Lost")
			p.do("end", "Lost")
		}
		expectStatus(http.StatusBadRequest, "ledger", `{"key": 4.2}`)
		p.do("hold ledger key=-98765432109876543210", "held")
		expectStatus(http.StatusNoContent, "ledger", `{"key": -98765432109876543210}`)
		p.do("end", "Lost")
		p.do("hold ledger key=user:42 once=work", "held")
		p.do("end", "ok")
		p.do("hold ledger key=user:42 once=work", "AlreadyDone")
	}},
	{name: "RunOnce_FailsThenSucceeds", also: asynchronous, spec: endless, holds: 2, play: func(s *scene) {
		p := s.holder("once=work")
		p.do("fail", "failed")
		p.do("hold ledger once=work", "held")
		p.do("end", "ok")
		s.client().do("hold ledger once=work", "AlreadyDone")
	}},
	{name: "RunOnce_Revoked", also: asynchronous, spec: expiring, holds: 2, play: func(s *scene) {
		p := s.holder("once=work")
		s.revoke()
		p.do("await-loss", "notified")
		p.do("end", "Lost")
		p.do("hold ledger once=work", "held")
	}},
	{name: "RunOnce_Canceled", spec: endless, holds: 2, except: "python3", because: "it cancels with an exception", play: func(s *scene) {
		p := s.holder("once=work")
		p.send("cancel")
		p.do("write", "written")
		s.client().do("hold ledger waitSeconds=0", "Busy")
		p.do("end", "NotRecorded")
		p.do("hold ledger once=work waitSeconds=0", "held")
	}},
	{name: "ExitInBlock", spec: endless, play: playExits},
	{name: "ReleaseResponseLost", spec: endless, holds: 2, play: func(s *scene) {
		s.intercept(func(w http.ResponseWriter, r *http.Request, agent http.Handler) {
			if r.Method == http.MethodDelete {
				agent.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			agent.ServeHTTP(w, r)
		})
		p := s.holder()
		p.do("end", "ok")
		p.do("hold ledger once=work", "held")
		p.do("end", "NotRecorded")
		p.do("hold ledger once=work", "AlreadyDone")
	}},
	{name: "ReleaseFindsLoss", spec: endless, holds: 1, play: func(s *scene) {
		p := s.holder()
		lock := s.AwaitLock("ledger", "held", func(l *v1alpha1.DistLock) bool { return len(l.Status.Holders) == 1 })
		withoutHolders := client.RawPatch(types.MergePatchType, []byte(`{"status": {"holders": null}}`))
		fixture.Must(s, testEnv.Client().Status().Patch(s.Context(), lock, withoutHolders))
		p.do("end", "Lost")
	}},
}

// pause stops a process until its deadline has passed.
func pause(p *process) {
	p.signal(syscall.SIGSTOP)
	faults.Pause(p.t.Context(), pastLease*time.Second)
	p.signal(syscall.SIGCONT)
}

// All clients behave alike, and none lets a holder write after its successor has started.
func TestClients_Scenarios(t *testing.T) {
	classes, compile := javaClasses(t, "testdata/Driver.java")
	drivers := map[string][]string{
		"python3": {"python3", "-B", "testdata/driver.py"},
		asyncio:   {"python3", "-B", "testdata/driver.py", "async"},
		"node":    {"node", "testdata/driver.mjs"},
		"java":    javaCommand("java", classes, "Driver"),
		callAsync: javaCommand("java", classes, "Driver", "async"),
	}
	for _, scenario := range scenarios {
		for _, name := range append([]string{"python3", "node", "java"}, scenario.also...) {
			driver := drivers[name]
			t.Run(scenario.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				if driver[0] == scenario.except {
					t.Skip("does not apply, because " + scenario.because)
				}
				requireProgram(t, driver[0])
				if driver[0] == "java" {
					compile(t)
				}
				s := newScene(t, driver, scenario.spec)
				scenario.play(s)
				if scenario.holds > 0 {
					s.checkLog(scenario.holds)
				}
			})
		}
	}
}
