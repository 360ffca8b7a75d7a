package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/agent"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
)

// agentImplementations starts two agents, and returns a client for each of the two APIs. Each has its own lock, because package
// lock acquires in one write only if no other client has changed the lock.
func (s *testbed) agentImplementations(ctx context.Context, namespace string) ([]implementation, error) {
	plugin := filepath.Join(s.Dir(), "kubectl-distlock")
	if err := s.build(ctx, "./cmd/kubectl-distlock", plugin); err != nil {
		return nil, err
	}
	ports, err := cluster.FreePorts(ctx, 1)
	if err != nil {
		return nil, err
	}
	secret, port := string(uuid.NewUUID()), strconv.Itoa(ports[0])
	var implementations []implementation
	for _, a := range []struct{ name, label, flag, value, address string }{
		{"socket", "Acquire and release through the agent, over a Unix socket", "--socket", "socket", filepath.Join(s.Dir(), "agent-socket", "socket")},
		{"port", "Acquire and release through the agent, over 127.0.0.1", "--port", port, net.JoinHostPort("127.0.0.1", port)},
	} {
		folder := filepath.Join(s.Dir(), "agent-"+a.name)
		if err := os.MkdirAll(folder, 0o755); err != nil {
			return nil, err
		}
		cmd := exec.Command(plugin, "agent", a.flag, a.value, "--kubeconfig", s.Kubeconfig(), "--namespace", namespace) //nolint:noctx // package process ends it
		cmd.Env = append(os.Environ(), agent.SecretEnv+"="+secret)
		if err := s.startServer(ctx, cmd, folder, a.address); err != nil {
			return nil, fmt.Errorf("starting the agent with %s: %w", a.flag, err)
		}
		l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "agent-" + a.name}}
		if err := s.Client().Create(ctx, l); err != nil {
			return nil, err
		}
		implementations = append(implementations, implementation{"agent-" + a.name, a.label, s, 1, func(context.Context, string, string) (contender, error) {
			return newAgentContender(a.address, secret, l.Name), nil
		}})
	}
	return implementations, nil
}

// agentContender uses the HTTP agent, as a program in another language would.
type agentContender struct {
	client       http.Client
	secret, lock string
	id           string        // of the hold
	answer       io.ReadCloser // lasts as long as the hold
}

func newAgentContender(address, secret, lock string) *agentContender {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, networkOf(address), address)
	}
	return &agentContender{client: http.Client{Transport: &http.Transport{DialContext: dial}}, secret: secret, lock: lock}
}

func (t *agentContender) acquire(ctx context.Context) (err error) {
	if t.answer, err = t.ask(ctx, http.MethodPost, "/v1/locks/"+t.lock, http.StatusOK); err != nil {
		return err
	}
	var jobBacklog struct{ ID string }
	err = json.NewDecoder(t.answer).Decode(&jobBacklog)
	t.id = jobBacklog.ID
	return err
}

func (t *agentContender) release(ctx context.Context) error {
	done, err := t.ask(ctx, http.MethodDelete, "/v1/holds/"+t.id, http.StatusNoContent)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, t.answer) // it ends now, and the next request can use its connection
	_, _ = done.Close(), t.answer.Close()
	return err
}

func (t *agentContender) stop(context.Context) error {
	t.client.CloseIdleConnections()
	return nil
}

// ask sends a request, and checks the response's status.
func (t *agentContender) ask(ctx context.Context, method, path string, status int) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+t.secret)
	answer, err := t.client.Do(request)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode != status {
		defer func() { _ = answer.Body.Close() }()
		text, _ := io.ReadAll(answer.Body)
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, text)
	}
	return answer.Body, nil
}
