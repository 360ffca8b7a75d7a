//go:build linux

package integration

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/agent"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cli"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/env"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// The agent grants a lock to one client at a time.
func TestAgent_MutualExclusion(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	a := startAgent(t, ns)
	first := a.send(t, http.MethodPost, "/v1/locks/ledger", `{"leaseSeconds": 3600}`).hold(t)
	h := untilHeld(t, ns).Status.Holders[0]
	if first.Token != protocol.TokenText(h) || first.Name != "ledger" || first.ValidForSeconds <= 0 || h.LeaseDurationSeconds == nil || *h.LeaseDurationSeconds != 3600 {
		t.Errorf("%+v, and the lock has %+v", first, h)
	}
	a.send(t, http.MethodPost, "/v1/locks/ledger", `{"waitSeconds": 0}`).expectLine(t, http.StatusConflict, "is held by", first.Token)
	a.untilReadInTime(t, "/v1/locks/ledger", `{"waitSeconds": 1}`).expectLine(t, http.StatusConflict, "is held by", first.Token)
	next := a.sendAsync(t, http.MethodPost, "/v1/locks/ledger", "")
	untilLock(t, ns, "ledger", "waited for", waiting(1))
	a.send(t, http.MethodGet, "/v1/holds/"+first.ID, "").expectLine(t, http.StatusOK, first.Token)
	if status := a.send(t, http.MethodDelete, "/v1/holds/"+first.ID, "").status; status != http.StatusNoContent {
		t.Errorf("releasing: %d", status)
	}
	agentResponse := <-next
	if second := agentResponse.hold(t); len(second.Token) < len(first.Token) || second.Token == first.Token {
		t.Errorf("token %s after %s", second.Token, first.Token)
	}
	a.send(t, http.MethodGet, "/v1/holds/"+first.ID, "").expectLine(t, http.StatusGone, "has ended")
	agentResponse.close()
	a.expectNoLeftovers(t, ns)
}

// A client that dies while waiting leaves the queue.
func TestAgent_WaiterDies(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	a := startAgent(t, ns)
	holder := a.send(t, http.MethodPost, "/v1/locks/ledger", "")
	holder.hold(t)
	ctx, die := context.WithCancel(t.Context())
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+a.address+"/v1/locks/ledger", http.NoBody)
	fixture.Must(t, err)
	request.Header.Set("Authorization", "Bearer "+agentSecret)
	gone := make(chan error)
	go func() {
		agentResponse, err := http.DefaultClient.Do(request)
		if err == nil {
			_ = agentResponse.Body.Close()
		}
		gone <- err
	}()
	untilLock(t, ns, "ledger", "waited for", waiting(1))
	die()
	if err := <-gone; err == nil {
		t.Error("the agent responded")
	}
	untilLock(t, ns, "ledger", "no more waited for", waiting(0))
	holder.close()
	a.expectNoLeftovers(t, ns)
}

// sendTo writes a raw HTTP request for the lock ledger, followed by extra bytes.
func (a *agentProcess) sendTo(t *testing.T, body, more string) *net.TCPConn {
	t.Helper()
	program, err := net.Dial("tcp", a.address)
	fixture.Must(t, err)
	_, err = fmt.Fprintf(program, "POST /v1/locks/ledger HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s%s", agentSecret, len(body), body, more)
	fixture.Must(t, err)
	return program.(*net.TCPConn)
}

// The agent tolerates a line break after the request, which some clients send.
func TestAgent_HolderDiesAfterTrailingNewline(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	a := startAgent(t, ns)
	program := a.sendTo(t, `{"leaseSeconds": 3600}`, "\r\n")
	untilHeld(t, ns)
	fixture.Must(t, program.Close())
	untilLock(t, ns, "ledger", "free", isFree)
	a.expectNoLeftovers(t, ns)
}

// A client that half-closes its connection is notified.
func TestAgent_HalfClosedConnection(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	a := startAgent(t, ns)
	holder := a.send(t, http.MethodPost, "/v1/locks/ledger", "")
	holder.hold(t)
	program := a.sendTo(t, "", "")
	untilLock(t, ns, "ledger", "waited for", waiting(1))
	fixture.Must(t, program.CloseWrite())
	if said, err := io.ReadAll(program); err != nil || !strings.Contains(string(said), "has closed its side of the connection") {
		t.Errorf("got %s, error %v", said, err)
	}
	holder.close()
	a.expectNoLeftovers(t, ns)
}

// The agent loses its connection to the API server while a client releases its lock.
func TestAgent_RepeatedRelease_Slow(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	p := newProxy(t, testEnv.Config().Host)
	a := startAgent(t, ns, "--server", p.url)
	id := a.send(t, http.MethodPost, "/v1/locks/ledger", `{"leaseSeconds": 3600}`).hold(t).ID
	p.disconnect()
	a.send(t, http.MethodDelete, "/v1/holds/"+id, "").expectLine(t, http.StatusBadGateway, "releasing DistLock ledger")
	p.reconnect()
	if status := a.send(t, http.MethodDelete, "/v1/holds/"+id, "").status; status != http.StatusNoContent {
		t.Errorf("releasing again: %d", status)
	}
	a.expectNoLeftovers(t, ns)
}

// The agent is partitioned from the API server, and the controller expires its lease.
func TestAgent_ReportsLossBeforeExpiry_Slow(t *testing.T) {
	t.Parallel()
	ns := ledgerWithLockDelay(t)
	p := newProxy(t, testEnv.Config().Host)
	a := startAgent(t, ns, "--server", p.url)
	held := a.send(t, http.MethodPost, "/v1/locks/ledger", `{"leaseSeconds": 15}`)
	held.hold(t)
	p.disconnect()
	lost := make(chan struct{})
	go func() {
		defer close(lost)
		for line := range held.lines {
			if strings.Contains(line, `"lost":"DistLock ledger: the hold was lost"`) {
				return
			}
		}
		t.Error("the response ended without a line that reports it")
	}()
	untilLock(t, ns, "ledger", "no more held", untilNoHolders)
	select {
	case <-lost:
	default:
		t.Error("the lease has expired, and the client was not notified")
	}
	_ = a.Process.Kill() // it could not release anything
}

// After a revocation, the lock is handed over only once the client has stopped.
func TestAgent_RevokedClientKeepsLockUntilStopped(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	a := startAgent(t, ns)
	held := a.send(t, http.MethodPost, "/v1/locks/ledger", `{"leaseSeconds": 60}`)
	id := held.hold(t).ID
	distlock(t, ns, "revoke", "ledger").expectSuccess(t)
	a.send(t, http.MethodGet, "/v1/holds/"+id, "").expectLine(t, http.StatusGone, "revoked")
	held.until(t, `"lost":"DistLock ledger: the hold was revoked"`)
	if len(untilHeld(t, ns).Status.Holders) != 1 {
		t.Error("it is released already")
	}
	held.close()
	a.expectNoLeftovers(t, ns)
}

// The agent reports what is wrong with an invalid request.
func TestAgent_InvalidRequest(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	a := startAgent(t, ns)
	for _, c := range []struct {
		lock, body string
		status     int
		says       string
	}{
		{"ledger", `{"waitSeconds": -1}`, http.StatusBadRequest, "waitSeconds: -1s: must be positive; 0 does not wait"},
		{"ledger", `{"leaseSeconds": 1}`, http.StatusBadRequest, "leaseSeconds: 1s: must be whole seconds, from 3s to 1h"},
		{"ledger", `{"aheadSeconds": 3601}`, http.StatusBadRequest, "aheadSeconds: 1h0m1s: must be whole seconds, from 0 to 1h"},
		{"ledger", `{"permits": 0}`, http.StatusBadRequest, "permits: 0: must be from 1 to 1000000"},
		{"ledger", `{"permits": 2}`, http.StatusBadRequest, "permits: 2: DistLock ledger has no spec.capacity"},
		{"ledger", `{"permits": 2, "mode": "Exclusive"}`, http.StatusBadRequest, "permits cannot be combined with mode Exclusive"},
		{"ledger", `{"once": "a b"}`, http.StatusBadRequest, `once: \"a b\": `},
		{"ledger", `{"once": "true"}`, http.StatusBadRequest, `once: \"true\": is not a switch`},
		{"ledger", `{"once": "schema-42"}`, http.StatusBadRequest, "once: schema-42: DistLock ledger has no spec.remember: set it"},
		{"ledger,other", `{"permits": 2}`, http.StatusBadRequest, "permits is not supported for a multi-lock"},
		{"ledger,other", `{"waitSeconds": 0}`, http.StatusBadRequest, "waitSeconds: 0: a multi-lock acquisition must wait"},
		{"Ledger", "", http.StatusBadRequest, `lock name \"Ledger\": `},
		{"none", "", http.StatusNotFound, "the lock does not exist: DistLock none in namespace " + ns + "; check the name"},
	} {
		a.send(t, http.MethodPost, "/v1/locks/"+c.lock, c.body).expectLine(t, c.status, c.says)
	}
	a.expectNoLeftovers(t, ns)
}

// The agent has only the permissions of its own account.
func TestAgent_LimitedByRBAC(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	startAgent(t, ns, "--as", "stranger").send(t, http.MethodPost, "/v1/locks/ledger", "").expectLine(t, http.StatusForbidden, "stranger", "cannot")
}

// The agent records run-once work and does not repeat it.
func TestAgent_RunOnce(t *testing.T) {
	t.Parallel()
	ns := testEnv.Namespace(t)
	lockIn(t, ns, "ledger", func(l *v1alpha1.DistLock) { l.Spec.Remember = 5 })
	a := startAgent(t, ns)
	for _, done := range []string{"", "?done=true"} {
		h := a.send(t, http.MethodPost, "/v1/locks/ledger", `{"once": "schema-42"}`).hold(t)
		if status := a.send(t, http.MethodDelete, "/v1/holds/"+h.ID+done, "").status; status != http.StatusNoContent {
			t.Errorf("releasing: %d", status)
		}
	}
	if status := a.send(t, http.MethodPost, "/v1/locks/ledger", `{"once": "schema-42"}`).status; status != http.StatusNoContent {
		t.Errorf("the work is done, but the status is %d", status)
	}
	plain := a.send(t, http.MethodPost, "/v1/locks/ledger", "")
	a.send(t, http.MethodDelete, "/v1/holds/"+plain.hold(t).ID+"?done=true", "").expectLine(t, http.StatusBadRequest, "done: true: ", "once")
	plain.close()
	a.expectNoLeftovers(t, ns)
}

// After a signal, even a duplicated one, the agent rejects its waiters, and exits once its holder has recorded its work.
func TestAgent_SignalKeepsHold(t *testing.T) {
	t.Parallel()
	ns := ledgerWithRemember(t)
	a := startAgent(t, ns)
	held := a.send(t, http.MethodPost, "/v1/locks/ledger", `{"leaseSeconds": 3600, "once": "day-1"}`)
	id := held.hold(t).ID
	waits := a.sendAsync(t, http.MethodPost, "/v1/locks/ledger", "")
	untilLock(t, ns, "ledger", "waited for", waiting(1))
	fixture.Must(t, a.Process.Signal(syscall.SIGTERM))
	fixture.Must(t, a.Process.Signal(syscall.SIGHUP))
	(<-waits).expectLine(t, http.StatusServiceUnavailable, "the agent is shutting down")
	for range 2 {
		if line := held.until(t, "validForSeconds"); strings.Contains(line, "lost") {
			t.Fatalf("the holder received %s", line)
		}
	}
	if status := a.send(t, http.MethodDelete, "/v1/holds/"+id+"?done=true", "").status; status != http.StatusNoContent {
		t.Errorf("recording the work: status %d", status)
	}
	a.awaitExit(t, 0)
	if l := untilLock(t, ns, "ledger", "free", isFree); len(l.Status.Done) != 1 {
		t.Errorf("the work is not recorded: %+v", l.Status)
	}
}

// After a second signal, the agent lets its clients stop before it releases their locks.
func TestAgent_GracefulShutdown_Slow(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	lockIn(t, ns, "other")
	a := startAgent(t, ns)
	held := a.send(t, http.MethodPost, "/v1/locks/ledger", `{"leaseSeconds": 3600}`)
	held.hold(t)
	a.send(t, http.MethodPost, "/v1/locks/other", `{"leaseSeconds": 3600}`).hold(t) // does not heed it
	lockIn(t, ns, "schema", func(l *v1alpha1.DistLock) { l.Spec.Remember = 5 })
	works := a.send(t, http.MethodPost, "/v1/locks/schema", `{"once": "schema-42"}`).hold(t)
	waits := a.sendAsync(t, http.MethodPost, "/v1/locks/ledger", "")
	untilLock(t, ns, "ledger", "waited for", waiting(1))
	fixture.Must(t, a.Process.Signal(syscall.SIGTERM))
	(<-waits).expectLine(t, http.StatusServiceUnavailable, "the agent is shutting down")
	faults.Pause(t.Context(), time.Second) // an earlier signal would be a duplicate
	fixture.Must(t, a.Process.Signal(syscall.SIGTERM))
	held.until(t, `{"validForSeconds":14,"lost":"the agent is shutting down"}`)
	if status := a.send(t, http.MethodDelete, "/v1/holds/"+works.ID+"?done=true", "").status; status != http.StatusNoContent {
		t.Errorf("saying that the work is done: %d", status)
	}
	if l := untilLock(t, ns, "schema", "free", isFree); len(l.Status.Done) != 1 {
		t.Errorf("the lock does not remember the work: %+v", l.Status)
	}
	if len(untilHeld(t, ns).Status.Holders) != 1 {
		t.Error("it is released already")
	}
	held.close()
	untilLock(t, ns, "ledger", "free", isFree)
	a.awaitExit(t, 0)
	untilLock(t, ns, "other", "free", isFree)
	expectNoClaims(t, ns)
}

// The agent serves locks on a Unix socket.
func TestAgent_UnixSocket(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	dir, err := os.MkdirTemp("/tmp", "distlock") //nolint:usetesting // the path of t.TempDir may be too long for a socket
	fixture.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket := filepath.Join(dir, "agent")
	cmd := process(t, ns, "agent", "--socket", socket)
	a := start(t, cmd)
	a.until(t, socket)
	distlock(t, ns, "agent", "--socket", socket, "--check").expectSuccess(t)
	distlock(t, ns, "agent", "--socket", socket).expectExit(t, cli.ExitFailed, "another agent is listening")
	fixture.Must(t, a.Process.Signal(syscall.SIGTERM))
	a.awaitExit(t, 0)
	distlock(t, ns, "agent", "--socket", socket, "--check").expectExit(t, cli.ExitFailed, "no agent is responding")
	if _, err := os.Lstat(socket); !os.IsNotExist(err) {
		t.Errorf("the socket is left: %v", err)
	}
}

// Outside a pod, the agent requires a secret.
func TestAgent_SecretRequiredOutsidePod(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "") // the tests themselves may run in a pod
	t.Setenv(agent.SecretEnv, "")
	distlock(t, "default", "agent", "--port", "0").expectExit(t, cli.ExitUsage, agent.SecretEnv+": missing", "openssl rand")
	t.Setenv(agent.SecretEnv, "short")
	distlock(t, "default", "agent", "--port", "0").expectExit(t, cli.ExitUsage, "has 5 characters")
	distlock(t, "default", "agent", "--port", "70000").expectExit(t, cli.ExitUsage, "--port", "from 0 to 65535")
	distlock(t, "default", "agent", "ledger").expectExit(t, cli.ExitUsage, `"ledger": unexpected argument`)
}

// The documented request holds the lock until it is interrupted, and does not send the secret to a proxy.
func TestAgent_DocumentedCurlRequest(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	a := startAgent(t, ns)
	request := strings.ReplaceAll(env.Commands(t, "docs/services/other-languages.md", "curl"), "127.0.0.1:7717", a.address)
	httpProxy := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the proxy got %s %s, with the authorization %q", r.Method, r.URL, r.Header.Get("Authorization"))
	}))
	defer httpProxy.Close()
	variables := fmt.Sprintf("unset no_proxy NO_PROXY\nexport http_proxy=%s %s='%s'\n", httpProxy.URL, agent.SecretEnv, agentSecret)
	curl := start(t, unattended(t, ns, variables+strings.Replace(request, "\ncurl ", "\nexec curl ", 1)))
	line := curl.until(t, `"token"`)
	if token := protocol.TokenText(untilHeld(t, ns).Status.Holders[0]); !strings.Contains(line, `"token":"`+token+`"`) {
		t.Errorf("the response is %s, and the token is %s", line, token)
	}
	arguments, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", curl.Process.Pid))
	fixture.Must(t, err)
	if strings.Contains(string(arguments), agentSecret) {
		t.Errorf("the secret is in the arguments %q", arguments)
	}
	fixture.Must(t, curl.Process.Signal(os.Interrupt))
	curl.awaitExit(t, -1)
	untilLock(t, ns, "ledger", "free", isFree)

	const withoutVarying = ` | sed 's/"id":"[^"]*"/ID/; s/[0-9.]//g'`
	got := testEnv.Shell(t, t.TempDir(), ns, "echo '"+line+"'"+withoutVarying)
	shown := testEnv.Shell(t, env.Root(t), ns, "grep '^{.id' docs/services/other-languages.md"+withoutVarying)
	if got != shown {
		t.Errorf("the agent responds with %s, but the page shows %s", got, shown)
	}
}

// A client releases the lock before the agent has noticed that the hold was lost.
func TestAgent_ReleaseOfLostHold(t *testing.T) {
	t.Parallel()
	ns := newLedgerNamespace(t)
	a := startAgent(t, ns)
	h := a.send(t, http.MethodPost, "/v1/locks/ledger", `{"leaseSeconds": 3600}`).hold(t)
	l := untilHeld(t, ns)
	l.Status.Holders = nil
	fixture.Must(t, admin.Status().Update(t.Context(), l))
	a.send(t, http.MethodDelete, "/v1/holds/"+h.ID, "").expectLine(t, http.StatusGone, "had expired or was removed")
	a.expectNoLeftovers(t, ns)
}
