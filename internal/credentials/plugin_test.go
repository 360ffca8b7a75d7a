package credentials

import (
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/internal/testing/virtualtime"
)

const retryDelay = 3 * time.Second

// session imitates client-go's RoundTripper for a credential plugin, and the API server behind it.
type session struct {
	fails      atomic.Bool  // whether the plugin fails
	rejections atomic.Int32 // how many more requests get a 401
	attempts   atomic.Int32 // the requests that have reached the plugin
}

// connect returns a function that sends a request.
func (s *session) connect(t *testing.T, delay time.Duration) func() error {
	t.Helper()
	p := Observe(&rest.Config{ExecProvider: &clientcmdapi.ExecConfig{Command: "sign-in"}})
	p.RetryDelay = delay
	server := p.inside(roundTripper(func(*http.Request) (*http.Response, error) {
		if s.rejections.Add(-1) >= 0 {
			return &http.Response{StatusCode: http.StatusUnauthorized, Body: http.NoBody}, nil
		}
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	}))
	transport := p.Wrap(roundTripper(func(req *http.Request) (*http.Response, error) {
		s.attempts.Add(1)
		if s.fails.Load() {
			return nil, errors.New("exit code 1")
		}
		return server.RoundTrip(req)
	}))
	return func() error {
		response, err := transport.RoundTrip(new(http.Request{Header: http.Header{}}).WithContext(t.Context()))
		if err != nil {
			return err
		}
		if response.StatusCode == http.StatusUnauthorized {
			return apierrors.NewUnauthorized("")
		}
		return response.Body.Close()
	}
}

// However many requests there are, a failing plugin runs once per RetryDelay. They succeed once it has recovered.
func TestPlugin_FailingPluginRunsRarely(t *testing.T) {
	virtualtime.Run(t, func(t *testing.T) {
		var s session
		s.fails.Store(true)
		send := s.connect(t, retryDelay)
		for range 60 {
			var requests sync.WaitGroup
			for range 5 {
				requests.Go(func() {
					if _, named := errors.AsType[*PluginError](send()); !named {
						t.Error("the error does not name the plugin")
					}
				})
			}
			requests.Wait()
			retry.Sleep(t.Context(), retryDelay/6)
		}
		if n := s.attempts.Load(); n != 10 {
			t.Errorf("the plugin ran %d times, want 10", n)
		}
		s.fails.Store(false)
		if err := send(); err != nil {
			t.Errorf("after the recovery: %v", err)
		}
	})
}

// One 401 is a normal renewal, and delays nothing. If the new credentials are rejected too, the plugin counts as failing.
func TestPlugin_RejectedCredentials(t *testing.T) {
	for rejections, wantAttempts := range map[int32]int32{1: 10, 100: 2} {
		virtualtime.Run(t, func(t *testing.T) {
			var s session
			s.rejections.Store(rejections)
			send := s.connect(t, retryDelay)
			var last error
			for range 10 {
				last = send()
			}
			if n := s.attempts.Load(); n != wantAttempts || apierrors.IsUnauthorized(last) != (rejections > 1) {
				t.Errorf("%d rejections: %d attempts, want %d; the last error is %v", rejections, n, wantAttempts, last)
			}
		})
	}
}

// Without a RetryDelay, as in the Go client, a renewal is never held back.
func TestPlugin_NoRetryDelay(t *testing.T) {
	var s session
	s.fails.Store(true)
	send := s.connect(t, 0)
	if send() == nil {
		t.Fatal("the request has succeeded without credentials")
	}
	s.fails.Store(false)
	if err := send(); err != nil {
		t.Error(err)
	}
}
