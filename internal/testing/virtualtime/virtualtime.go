// Package virtualtime runs clients of a real API server on the clock of testing/synctest.
//
// Requests are sent from outside the bubble while its clock stands still, so they take no
// virtual time however slow the machine is. Every writer to the test's namespace must run
// inside the bubble: watches do not show other writes.
package virtualtime

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"

	"k8s.io/client-go/rest"
)

// bubbles maps each namespace that is on virtual time to its *bubble.
var bubbles sync.Map

// Test runs f in a synctest bubble. Clients that use Wrap reach the namespace with the
// credentials of config, whatever their own are.
func Test(t *testing.T, config *rest.Config, namespace string, f func(*testing.T)) {
	t.Helper()
	server, err := rest.TransportFor(config)
	if err != nil {
		t.Fatal(err)
	}
	b := &bubble{requests: make(chan *http.Request), replies: make(chan reply)}
	go b.serve(t.Context(), server)
	defer close(b.requests)
	bubbles.Store(namespace, b)
	defer bubbles.Delete(namespace)
	Run(t, f)
}

// Wrap is for rest.Config.Wrap. It diverts requests for a namespace that is on virtual time.
// While Test runs, only goroutines of its bubble may send such requests.
func Wrap(next http.RoundTripper) http.RoundTripper { return router{next} }

type router struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (r router) RoundTrip(req *http.Request) (*http.Response, error) {
	_, path, _ := strings.Cut(req.URL.Path, "/namespaces/")
	namespace, _, _ := strings.Cut(path, "/")
	if b, ok := bubbles.Load(namespace); ok {
		return b.(*bubble).roundTrip(req)
	}
	return r.next.RoundTrip(req)
}

// bubble connects one synctest bubble to the API server. Its channels are created outside
// the bubble, so virtual time does not advance while a goroutine blocks on them.
type bubble struct {
	requests chan *http.Request
	replies  chan reply

	mu      sync.Mutex // serializes requests, so that watches miss no version
	watches []*watch
}

type reply struct {
	code   int
	header http.Header
	body   []byte
	err    error
}

// serve sends requests on real time.
func (b *bubble) serve(ctx context.Context, server http.RoundTripper) {
	for req := range b.requests {
		response, err := server.RoundTrip(req.Clone(ctx))
		if err != nil {
			b.replies <- reply{err: err}
			continue
		}
		body, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		b.replies <- reply{response.StatusCode, response.Header, body, err}
	}
}

func (b *bubble) send(req *http.Request) reply {
	b.requests <- req
	return <-b.replies
}

func (b *bubble) roundTrip(req *http.Request) (*http.Response, error) {
	if trace := httptrace.ContextClientTrace(req.Context()); trace != nil && trace.GotConn != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := req.Context().Err(); err != nil {
		return nil, err
	}
	if req.URL.Query().Has("watch") {
		return b.startWatch(req)
	}
	r := b.send(req)
	if r.err == nil && req.Method != http.MethodGet {
		r.err = b.updateWatches()
	}
	if r.err != nil {
		return nil, r.err
	}
	return &http.Response{StatusCode: r.code, Header: r.header, Body: io.NopCloser(bytes.NewReader(r.body)), Request: req}, nil
}
