package locktest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// This file has what a test needs to change stored objects, watches and single requests behind a client's back.

// callServer sends a request for an object in the namespace, and returns the status code and the body of the response.
func callServer(t *testing.T, s *locktest.Server, method, object string, body []byte) (int, []byte) {
	t.Helper()
	url := s.Config().Host + "/apis/distlock.dev/v1alpha1/namespaces/default/" + object
	req, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
	fixture.Must(t, err)
	response, err := s.Config().Transport.RoundTrip(req)
	fixture.Must(t, err)
	defer func() { _ = response.Body.Close() }()
	body, err = io.ReadAll(response.Body)
	fixture.Must(t, err)
	return response.StatusCode, body
}

// editStatus changes the status of the lock a, as another writer.
func editStatus(t *testing.T, s *locktest.Server, change func(*v1alpha1.DistLockStatus)) {
	t.Helper()
	_, body := callServer(t, s, http.MethodGet, "distlocks/a", nil)
	var stored v1alpha1.DistLock
	fixture.Must(t, json.Unmarshal(body, &stored))
	change(&stored.Status)
	body, err := json.Marshal(stored)
	fixture.Must(t, err)
	if code, response := callServer(t, s, http.MethodPut, "distlocks/a/status", body); code != http.StatusOK {
		t.Fatalf("editing the status: %s", response)
	}
}

// queuedClaim returns the name of the claim at an index of the queue of the lock a.
func queuedClaim(t *testing.T, s *locktest.Server, index int) string {
	t.Helper()
	queue := s.Status("a").Queue
	if index >= len(queue) {
		t.Fatalf("the queue has %d waiters, want at least %d", len(queue), index+1)
	}
	return queue[index].Ref.Name
}

func isWatch(req *http.Request) bool { return req.URL.Query().Has("watch") }

func readsClaim(req *http.Request) bool {
	return req.Method == http.MethodGet && strings.Contains(req.URL.Path, "/lockclaims/")
}

// respondWith returns a response with a JSON body.
func respondWith(code int, body string) network {
	return func(req *http.Request) (*http.Response, error) {
		header := http.Header{"Content-Type": {"application/json"}}
		return &http.Response{StatusCode: code, Header: header, Body: io.NopCloser(strings.NewReader(body)), Request: req}, nil
	}
}

var (
	deniedByPolicy = respondWith(http.StatusForbidden,
		`{"apiVersion":"v1","kind":"Status","status":"Failure","code":403,"reason":"Forbidden","details":{"causes":[{"message":"denied"}]}}`)
	deniedByRBAC = respondWith(http.StatusForbidden,
		`{"apiVersion":"v1","kind":"Status","status":"Failure","code":403,"reason":"Forbidden","message":"the user cannot do that"}`)
	// watchExpired is a watch that ends with an error event, as after a compaction.
	watchExpired = respondWith(http.StatusOK,
		`{"type":"ERROR","object":{"apiVersion":"v1","kind":"Status","status":"Failure","code":410,"reason":"Expired"}}`)
)

// failMethod diverts the requests with one method.
func (w *wire) failMethod(method string, to network) {
	w.failIf(func(req *http.Request) network {
		if req.Method == method {
			return to
		}
		return nil
	})
}

// failWatches diverts new watches.
func (w *wire) failWatches(to network) {
	w.failIf(func(req *http.Request) network {
		if isWatch(req) {
			return to
		}
		return nil
	})
}

// failInTurn diverts each of the next requests with a method to one network. A nil network lets its request pass.
func (w *wire) failInTurn(method string, each ...network) {
	var count atomic.Int64
	w.failIf(func(req *http.Request) network {
		if req.Method != method {
			return nil
		}
		if i := int(count.Add(1)) - 1; i < len(each) {
			return each[i]
		}
		return nil
	})
}

// after delays a network.
func after(d time.Duration, to network) network {
	return func(req *http.Request) (*http.Response, error) {
		advance(d)
		return to(req)
	}
}

// servedThen lets the API server serve a request, and replaces the response.
func servedThen(s *locktest.Server, to network) network {
	return func(req *http.Request) (*http.Response, error) {
		if response, err := s.Config().Transport.RoundTrip(req); err == nil {
			_ = response.Body.Close()
		}
		return to(req)
	}
}

// servedSlowly lets the API server serve a request at once, and delays the response.
func servedSlowly(s *locktest.Server, d time.Duration) network {
	return func(req *http.Request) (*http.Response, error) {
		defer advance(d)
		return s.Config().Transport.RoundTrip(req)
	}
}

// laggingWatch is a watch that delivers nothing before a time.
func laggingWatch(s *locktest.Server, until time.Time) network {
	return func(req *http.Request) (*http.Response, error) {
		response, err := s.Config().Transport.RoundTrip(req)
		if err == nil {
			response.Body = laggingBody{ReadCloser: response.Body, until: until, canceled: req.Context().Done()}
		}
		return response, err
	}
}

type laggingBody struct {
	io.ReadCloser
	until    time.Time
	canceled <-chan struct{}
}

func (b laggingBody) Read(p []byte) (int, error) {
	select {
	case <-time.After(time.Until(b.until)):
	case <-b.canceled:
	}
	return b.ReadCloser.Read(p)
}

// acquirer is a Client or a Quorum.
type acquirer[H anyHold] interface {
	Acquire(ctx context.Context, name string, opts ...lock.Option) (H, error)
}

// waiter is a request that runs in the background.
type waiter struct {
	done <-chan error
	hold anyHold // set before done
}

// startWaiter requests a lock, and lets a second pass.
func startWaiter[H anyHold](ctx context.Context, c acquirer[H], name string, opts ...lock.Option) *waiter {
	w := &waiter{}
	w.done = background(func() (err error) {
		w.hold, err = c.Acquire(ctx, name, opts...)
		return err
	})
	advance(time.Second)
	return w
}

// result fails the test unless the request ends within a minute.
func (w *waiter) result(t *testing.T) error {
	t.Helper()
	select {
	case err := <-w.done:
		return err
	case <-time.After(time.Minute):
		t.Fatal("the request is still waiting")
		return nil
	}
}

// granted fails the test unless the request is granted within a minute.
func (w *waiter) granted(t *testing.T) anyHold {
	t.Helper()
	fixture.Must(t, w.result(t))
	return w.hold
}
