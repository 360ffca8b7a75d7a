package locktest_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/distlock-dev/distlock/lock"
	"github.com/distlock-dev/distlock/lock/locktest"
)

// respond returns an API server's error response, with Retry-After unless that is zero.
func respond(code, retryAfterSeconds int) network {
	return func(req *http.Request) (*http.Response, error) {
		status := apierrors.NewGenericServerResponse(code, req.Method, schema.GroupResource{}, "any", "", retryAfterSeconds, false).ErrStatus
		status.APIVersion, status.Kind = "v1", "Status"
		body, err := json.Marshal(status)
		header := http.Header{"Content-Type": {"application/json"}}
		if retryAfterSeconds > 0 {
			header.Set("Retry-After", strconv.Itoa(retryAfterSeconds))
		}
		return &http.Response{StatusCode: code, Header: header, Body: io.NopCloser(strings.NewReader(string(body))), Request: req}, err
	}
}

// wire is a network path with adjustable latency and faults.
type wire struct {
	latency  atomic.Int64 // nanoseconds
	requests atomic.Int64
	fault    atomic.Pointer[func(*http.Request) network]
}

func wiredClient(t *testing.T, s *locktest.Server, opts ...lock.ClientOption) (*lock.Client, *wire) {
	w := &wire{}
	c := faultyClient(t, s, w.pass, opts...)
	t.Cleanup(func() { w.fail(nil); w.delay(0) })
	return c, w
}

func (w *wire) delay(d time.Duration) { w.latency.Store(int64(d)) }

// failIf diverts the requests for which choose returns a network.
func (w *wire) failIf(choose func(*http.Request) network) { w.fault.Store(&choose) }

// fail diverts all requests, or none if to is nil.
func (w *wire) fail(to network) { w.failIf(func(*http.Request) network { return to }) }

func (w *wire) pass(next http.RoundTripper, req *http.Request) (*http.Response, error) {
	w.requests.Add(1)
	if d := time.Duration(w.latency.Load()); d > 0 {
		select {
		case <-time.After(d):
		case <-req.Context().Done():
			return nil, context.Cause(req.Context()) // as net/http does
		}
	}
	if choose := w.fault.Load(); choose != nil {
		if to := (*choose)(req); to != nil {
			return to(req)
		}
	}
	return next.RoundTrip(req)
}
