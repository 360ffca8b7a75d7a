package load

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/lock"
)

// Agent is a client of an HTTP agent. It is safe for concurrent use.
type Agent struct{ client http.Client }

// NewAgent returns a client of the agent that dial connects to. Each request has its own connection, so a canceled one
// closes it.
func NewAgent(dial func(context.Context) (net.Conn, error)) *Agent {
	return &Agent{http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		DisableKeepAlives: true,
	}}}
}

// Check returns an error unless the agent is ready.
func (a *Agent) Check(ctx context.Context) error {
	body, err := a.send(ctx, http.MethodGet, "/healthz", "")
	if err != nil {
		return err
	}
	return body.Close()
}

// do is a caller. The timeout must be whole seconds. It learns of a loss only at the release.
func (a *Agent) do(ctx context.Context, name string, timeout time.Duration, work func(context.Context) error) error {
	request := "{}"
	if timeout > 0 {
		request = fmt.Sprintf(`{"waitSeconds": %d}`, timeout/time.Second)
	}
	stream, err := a.send(ctx, http.MethodPost, "/v1/locks/"+name, request)
	if err != nil {
		return err
	}
	defer func() { _ = stream.Close() }()
	var hold struct {
		ID string `json:"id"`
	}
	if err := json.NewDecoder(stream).Decode(&hold); err != nil {
		return err
	}
	if err := work(ctx); err != nil {
		return err
	}
	released, err := a.send(ctx, http.MethodDelete, "/v1/holds/"+hold.ID, "")
	if err != nil {
		return err
	}
	return released.Close()
}

// errorOfStatus has the errors that the agent's status codes stand for under load.
var errorOfStatus = map[int]error{
	http.StatusConflict:           lock.ErrHeld,
	http.StatusGone:               lock.ErrLost,
	http.StatusServiceUnavailable: lock.ErrBusy,
}

// send returns the body of a successful response.
func (a *Agent) send(ctx context.Context, method, path, body string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return response.Body, nil
	}
	defer func() { _ = response.Body.Close() }()
	if known, ok := errorOfStatus[response.StatusCode]; ok {
		return nil, known
	}
	message, _ := io.ReadAll(response.Body) // the status is enough
	return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, message)
}
