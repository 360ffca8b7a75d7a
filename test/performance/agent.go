package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"

	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/distlock-dev/distlock/internal/agent"
)

// agents builds the plugin, and returns its HTTP agent on a Unix socket and on a TCP port.
func (s *testbed) agents(ctx context.Context) (all []implementation, err error) {
	plugin := filepath.Join(s.Dir(), "kubectl-distlock")
	for _, network := range []string{"unix", "tcp"} {
		all = append(all, implementation{name: "agent-" + network, on: s, connect: func(ctx context.Context, namespace string) (locker, error) {
			return s.startAgent(ctx, plugin, network, namespace)
		}})
	}
	return all, s.build(ctx, "./cmd/kubectl-distlock", plugin)
}

// startAgent starts an agent that stops with the testbed, and returns its client.
func (s *testbed) startAgent(ctx context.Context, plugin, network, namespace string) (_ locker, err error) {
	address := filepath.Join(s.Dir(), "socket")
	listen := "--socket=socket" // relative, because the length of a socket's path is limited
	if network == "tcp" {
		if address, err = freeAddress(ctx); err != nil {
			return locker{}, err
		}
		listen = "--port=" + portOf(address)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	c := &agentClient{Client: http.Client{Transport: &http.Transport{DialContext: dial}}, secret: string(uuid.NewUUID())}
	cmd := exec.Command(plugin, "agent", listen, "--kubeconfig", s.Kubeconfig(), "--namespace", namespace) //nolint:noctx // package process ends it
	cmd.Dir, cmd.Env = s.Dir(), append(os.Environ(), agent.SecretEnv+"="+c.secret)
	return locker{c.lock, closeNothing}, s.startServer(ctx, "agent-"+network, cmd, network, address)
}

// agentClient uses the HTTP agent, as a program in another language would.
type agentClient struct {
	http.Client
	secret string
}

func (c *agentClient) lock(ctx context.Context, name string) (releaser, error) {
	stream, err := c.request(ctx, http.MethodPost, "/v1/locks/"+name, http.StatusOK) // lasts as long as the hold
	if err != nil {
		return nil, err
	}
	var hold struct{ ID string }
	if err := json.NewDecoder(stream).Decode(&hold); err != nil {
		return nil, errors.Join(err, stream.Close())
	}
	return releaseFunc(func(ctx context.Context) error {
		response, err := c.request(ctx, http.MethodDelete, "/v1/holds/"+hold.ID, http.StatusNoContent)
		if err != nil {
			return errors.Join(err, stream.Close())
		}
		_, err = io.Copy(io.Discard, stream) // it ends now, and the next request can use its connection
		return errors.Join(err, response.Close(), stream.Close())
	}), nil
}

// request sends a request, checks the response's status, and returns its body.
func (c *agentClient) request(ctx context.Context, method, path string, status int) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+c.secret)
	response, err := c.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != status {
		defer func() { _ = response.Body.Close() }()
		text, _ := io.ReadAll(response.Body)
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return response.Body, nil
}
