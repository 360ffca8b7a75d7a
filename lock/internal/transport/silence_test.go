package transport

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

// selectiveServer responds only to requests for the lock "answered".
type selectiveServer struct{}

func (selectiveServer) RoundTrip(req *http.Request) (*http.Response, error) {
	if strings.HasSuffix(req.URL.Path, "/answered") {
		return &http.Response{StatusCode: http.StatusConflict, Body: io.NopCloser(strings.NewReader("")), Request: req}, nil
	}
	<-req.Context().Done()
	return nil, req.Context().Err()
}

// A connection is dropped once callers have waited on it for ten seconds in total, without any response.
func TestSilence_CallersGiveUpEarly(t *testing.T) {
	for name, c := range map[string]struct {
		calls             int
		interval, timeout time.Duration
		answered          bool // other requests get responses
		dropped           int32
	}{
		"overlapping calls":           {calls: 12, interval: 500 * time.Millisecond, timeout: 5 * time.Second, dropped: 1},
		"consecutive calls":           {calls: 11, interval: time.Second, timeout: time.Second, dropped: 1},
		"a burst":                     {calls: 40, timeout: 5 * time.Second},
		"rare calls":                  {calls: 5, interval: time.Hour, timeout: time.Second},
		"other requests are answered": {calls: 60, interval: time.Second, timeout: 5 * time.Second, answered: true},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Run(t, func(t *testing.T) {
				endpoint, err := NewEndpoint(&rest.Config{Host: "https://127.0.0.1", Transport: selectiveServer{}}, "shop")
				if err != nil {
					t.Fatal(err)
				}
				conn, err := endpoint.Connect(NewQueue(MaxRequests))
				if err != nil {
					t.Fatal(err)
				}
				conn.dialer.up.Store(true)
				var dropped atomic.Int32
				conn.onTimeout = func(*Conn) { dropped.Add(1) }
				var calls sync.WaitGroup
				for range c.calls {
					calls.Go(func() {
						ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
						defer cancel()
						_, _ = conn.GetLock(ctx, "ignored", retry.RequestTimeout)
					})
					if c.answered {
						_, _ = conn.GetLock(t.Context(), "answered", retry.RequestTimeout)
					}
					retry.Sleep(t.Context(), c.interval)
				}
				calls.Wait()
				if got := dropped.Load(); got != c.dropped {
					t.Errorf("the connection was dropped %d times, want %d", got, c.dropped)
				}
			})
		})
	}
}
