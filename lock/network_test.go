package lock_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// network forwards and records requests, and injects faults.
type network struct {
	mu       sync.Mutex
	requests []string
	open     map[string]int // requests in flight
	asked    chan struct{}  // closed and created again with each request
	behaves  handler
}

// handler handles a request in place of the API server.
type handler func(next http.RoundTripper, req *http.Request) (*http.Response, error)

func newNetwork() *network { return &network{asked: make(chan struct{}), open: map[string]int{}} }

type roundTripper func(*http.Request) (*http.Response, error)

// RoundTrip implements http.RoundTripper.
func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

func (n *network) pass(next http.RoundTripper, req *http.Request) (*http.Response, error) {
	n.mu.Lock()
	what := described(req)
	n.requests = append(n.requests, what)
	n.open[what]++
	defer func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.open[what]--
	}()
	close(n.asked)
	n.asked = make(chan struct{})
	behaves := n.behaves
	n.mu.Unlock()
	if behaves != nil {
		return behaves(next, req)
	}
	return next.RoundTrip(req)
}

// behave makes f handle all further requests. With nil, they go to the API server.
func (n *network) behave(f handler) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.behaves = f
}

// taken returns the requests since the last time.
func (n *network) taken() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	taken := n.requests
	n.requests = nil
	return taken
}

// settled reports whether all requests of a kind have had a response.
func (n *network) settled(what string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.open[what] == 0
}

// awaitRequests waits until there were so many of a kind since the requests were taken.
func (n *network) awaitRequests(t *testing.T, what string, times int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for {
		n.mu.Lock()
		asked, requests := n.asked, slices.Clone(n.requests)
		n.mu.Unlock()
		if count(requests, what) >= times {
			return
		}
		select {
		case <-asked:
		case <-ctx.Done():
			t.Fatalf("never %d times %s: %q", times, what, requests)
		}
	}
}

func (n *network) awaitRequest(t *testing.T, what string) {
	t.Helper()
	n.awaitRequests(t, what, 1)
}

func count(requests []string, what string) int {
	c := 0
	for _, r := range requests {
		if r == what {
			c++
		}
	}
	return c
}

// described is a request as "PUT distlocks/status": its verb and what it is about.
func described(req *http.Request) string {
	parts := strings.Split(strings.Trim(req.URL.Path, "/"), "/") // apis/GROUP/VERSION/namespaces/NS/KIND[/NAME[/SUB]]
	what := req.Method
	if req.URL.Query().Get("watch") != "" {
		what = "WATCH"
	}
	if len(parts) > 5 {
		what += " " + parts[5]
	}
	if len(parts) > 7 {
		what += "/" + parts[7]
	}
	return what
}

// unreachable is a network on which nothing arrives.
func unreachable(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
	<-req.Context().Done()
	return nil, req.Context().Err()
}

// lost silently drops the requests of a kind, or their responses.
func lost(what string, stored bool) handler {
	return only(what, func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		if stored {
			_, _ = cut(true)(next, req)
		}
		return unreachable(next, req)
	})
}

// held blocks requests until they are released.
func held() (b handler, letGo func()) {
	gate := make(chan struct{})
	return func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		select {
		case <-gate:
			return next.RoundTrip(req)
		case <-req.Context().Done():
			return nil, req.Context().Err()
		}
	}, sync.OnceFunc(func() { close(gate) })
}

// lagging forwards requests, but delays their response bodies until it is released.
func lagging() (b handler, catchUp func()) {
	gate := make(chan struct{})
	return func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		answer, err := next.RoundTrip(req)
		if err == nil {
			answer.Body = lateBody{answer.Body, gate}
		}
		return answer, err
	}, sync.OnceFunc(func() { close(gate) })
}

type lateBody struct {
	io.ReadCloser
	gate <-chan struct{}
}

// Read implements io.Reader.
func (b lateBody) Read(to []byte) (int, error) {
	<-b.gate
	return b.ReadCloser.Read(to)
}

// refuses responds with a server error.
func refuses(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
	return answered(req, http.StatusInternalServerError, nil), nil
}

func answered(req *http.Request, code int, header http.Header) *http.Response {
	if header == nil {
		header = http.Header{}
	}
	return &http.Response{StatusCode: code, Header: header, Body: io.NopCloser(strings.NewReader("no")), Request: req}
}

// cut closes the connection before the request arrives, or before its response.
func cut(stored bool) handler {
	return func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		if stored {
			answer, err := next.RoundTrip(req)
			if err != nil {
				return nil, err
			}
			_ = answer.Body.Close()
		}
		return nil, io.ErrUnexpectedEOF
	}
}

// only has one kind of requests behave so, and the others arrive.
func only(what string, b handler) handler {
	return func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		if described(req) == what {
			return b(next, req)
		}
		return next.RoundTrip(req)
	}
}

// late makes a request time out for its sender, and delivers it when it is released. arrived receives the status code.
func late(t *testing.T) (b handler, letGo func(), arrived <-chan int) {
	t.Helper()
	network, err := rest.TransportFor(adminConfig())
	fixture.Must(t, err)
	gate, answers := make(chan struct{}), make(chan int, 1)
	return func(_ http.RoundTripper, req *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return nil, err
		}
		passed := req.Clone(context.WithoutCancel(req.Context()))
		passed.Body = io.NopCloser(bytes.NewReader(body))
		go func() {
			<-gate
			answer, err := network.RoundTrip(passed)
			if err != nil {
				answers <- 0
				return
			}
			_ = answer.Body.Close()
			answers <- answer.StatusCode
		}()
		<-req.Context().Done()
		return nil, req.Context().Err()
	}, sync.OnceFunc(func() { close(gate) }), answers
}

// slow delays each request, and then its response.
func slow(before, after time.Duration) handler {
	wait := func(ctx context.Context, d time.Duration) error {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return func(next http.RoundTripper, req *http.Request) (*http.Response, error) {
		if trace := httptrace.ContextClientTrace(req.Context()); trace != nil && trace.GotConn != nil {
			trace.GotConn(httptrace.GotConnInfo{}) // it is slow, and not its network
		}
		if err := wait(req.Context(), before); err != nil {
			return nil, err
		}
		answer, err := next.RoundTrip(req)
		if err != nil {
			return nil, err
		}
		if err := wait(req.Context(), after); err != nil {
			return nil, errors.Join(err, answer.Body.Close())
		}
		return answer, nil
	}
}
