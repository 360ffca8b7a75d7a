package transport

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/lockerr"
)

// pluginDelay is how long a request must have been in a credential plugin before that is blamed.
const pluginDelay = 50 * time.Millisecond

// credentials makes requests cancelable while client-go runs a credential plugin, which ignores their
// contexts. It wraps the plugin's RoundTripper from both sides. It is nil if there is no plugin.
type credentials struct {
	plugin string
	// turn is held by the request that is in the plugin. client-go would serialize them anyway, and this
	// way a stuck plugin keeps only one goroutine.
	turn    chan struct{}
	entered atomic.Pointer[time.Time] // nil unless a request is in the plugin
}

func credentialsOf(config *rest.Config) *credentials {
	c := &credentials{turn: make(chan struct{}, 1)}
	switch {
	case config.ExecProvider != nil:
		c.plugin = config.ExecProvider.Command
	case config.AuthProvider != nil:
		c.plugin = config.AuthProvider.Name
	default:
		return nil
	}
	return c
}

// blocked returns an error that matches ErrUnavailable if requests are waiting for the plugin.
func (c *credentials) blocked() error {
	if c == nil {
		return nil
	}
	if entered := c.entered.Load(); entered == nil || time.Since(*entered) < pluginDelay {
		return nil
	}
	return fmt.Errorf("%w: the kubeconfig's credential plugin %q has not returned; check whether it is waiting for you to sign in", lockerr.ErrUnavailable, c.plugin)
}

// enter records that a request is in the plugin, until leave is called.
func (c *credentials) enter() (leave func()) {
	now := new(time.Now())
	c.entered.Store(now)
	return func() { c.entered.CompareAndSwap(now, nil) }
}

type roundTripper func(*http.Request) (*http.Response, error)

// RoundTrip implements http.RoundTripper.
func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// passage is one request's way through the plugin.
type passage struct{ leave func() }

type passageKey struct{}

// outside wraps the RoundTripper that runs the plugin.
func (c *credentials) outside(next http.RoundTripper) http.RoundTripper {
	type result struct {
		response *http.Response
		err      error
	}
	return roundTripper(func(req *http.Request) (*http.Response, error) {
		ctx := req.Context()
		if err := acquire(ctx, c.turn, nil); err != nil {
			return nil, err
		}
		leave, results := c.enter(), make(chan result)
		p := &passage{sync.OnceFunc(func() { leave(); <-c.turn })}
		req = req.Clone(context.WithValue(ctx, passageKey{}, p))
		go func() {
			response, err := next.RoundTrip(req)
			p.leave()
			select {
			case results <- result{response, err}:
			case <-ctx.Done():
				if err == nil {
					_ = response.Body.Close()
				}
			}
		}()
		select {
		case r := <-results:
			return r.response, r.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
}

// inside wraps the RoundTripper that the plugin's calls.
func (c *credentials) inside(next http.RoundTripper) http.RoundTripper {
	return roundTripper(func(req *http.Request) (*http.Response, error) {
		p, ok := req.Context().Value(passageKey{}).(*passage)
		if !ok {
			return next.RoundTrip(req)
		}
		p.leave()
		response, err := next.RoundTrip(req)
		if err == nil && response.StatusCode == http.StatusUnauthorized { // client-go now runs the plugin again
			p.leave = c.enter()
		}
		return response, err
	})
}
