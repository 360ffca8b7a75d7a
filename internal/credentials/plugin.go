// Package credentials makes requests cancelable while client-go runs a kubeconfig's credential plugin, which ignores their
// contexts. It also names that plugin in errors, which would otherwise blame the API server.
package credentials

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
)

// pluginDelay is how long a request must have been in a credential plugin before that is blamed.
const pluginDelay = 50 * time.Millisecond

// PluginError means that a request was not sent, because the credential plugin has failed or has not returned.
type PluginError struct {
	Plugin string
	Err    error // nil if the plugin has not returned
}

func (e *PluginError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("the kubeconfig's credential plugin %q has not returned; check whether it is waiting for you to sign in", e.Plugin)
	}
	return fmt.Sprintf("the kubeconfig's credential plugin %q failed: %v; check that it is installed, and sign in again", e.Plugin, e.Err)
}

func (e *PluginError) Unwrap() error { return e.Err }

// Plugin observes the RoundTripper that runs a credential plugin, from both sides. A nil Plugin stands for a configuration
// without one. It is safe for concurrent use.
type Plugin struct {
	// RetryDelay is how long requests fail without running the plugin, after it has failed or has repeatedly provided
	// rejected credentials. Set it before the first request.
	RetryDelay time.Duration

	name string
	// turn is held by the request that is in the plugin. client-go would serialize them anyway, and this
	// way a stuck plugin keeps only one goroutine.
	turn    chan struct{}
	entered atomic.Pointer[time.Time] // nil unless a request is in the plugin

	rejected atomic.Bool             // whether the last response was a 401
	failed   atomic.Pointer[failure] // the last one
}

// failure is a run of the plugin that has not provided valid credentials.
type failure struct {
	err  *PluginError
	time time.Time
}

// Observe returns the credential plugin of a configuration, or nil. It changes the configuration, whose transports must
// then be passed to Wrap.
func Observe(config *rest.Config) *Plugin {
	p := &Plugin{turn: make(chan struct{}, 1)}
	switch {
	case config.ExecProvider != nil:
		p.name = config.ExecProvider.Command
	case config.AuthProvider != nil:
		p.name = config.AuthProvider.Name
	default:
		return nil
	}
	config.Wrap(p.inside)
	return p
}

// Blocked returns a PluginError if requests are waiting for the plugin, and otherwise nil.
func (p *Plugin) Blocked() error { return p.BlockedFor(pluginDelay) }

// BlockedFor is Blocked for a plugin that has been running for at least d.
func (p *Plugin) BlockedFor(d time.Duration) error {
	if p == nil {
		return nil
	}
	if entered := p.entered.Load(); entered == nil || time.Since(*entered) < d {
		return nil
	}
	return &PluginError{Plugin: p.name}
}

// enter records that a request is in the plugin, until leave is called.
func (p *Plugin) enter() (leave func()) {
	now := new(time.Now())
	p.entered.Store(now)
	return func() { p.entered.CompareAndSwap(now, nil) }
}

// fail records a failure of the plugin, and returns it as a PluginError.
func (p *Plugin) fail(cause error) error {
	err := &PluginError{Plugin: p.name, Err: cause}
	p.failed.Store(&failure{err: err, time: time.Now()})
	return err
}

// recentFailure returns the error of a failure within RetryDelay, or nil.
func (p *Plugin) recentFailure() error {
	if last := p.failed.Load(); last != nil && time.Since(last.time) < p.RetryDelay {
		return last.err
	}
	return nil
}

// send sends a request whose turn it is, and records whether the plugin has failed before it lets the next one in.
func (p *Plugin) send(next http.RoundTripper, req *http.Request, way *passage) (*http.Response, error) {
	defer func() { way.leave() }() // inside can replace that function
	if err := p.recentFailure(); err != nil {
		return nil, err
	}
	wasRejected := p.rejected.Load()
	response, err := next.RoundTrip(req)
	switch {
	case err != nil && !way.passed:
		return nil, p.fail(err)
	case err != nil:
		return nil, err
	}
	// client-go runs the plugin after each 401. The first one only means that the credentials were due for renewal.
	isRejected := response.StatusCode == http.StatusUnauthorized
	p.rejected.Store(isRejected)
	if isRejected && wasRejected {
		_ = p.fail(apierrors.NewUnauthorized("its credentials have expired or are invalid"))
	}
	return response, nil
}

type roundTripper func(*http.Request) (*http.Response, error)

// RoundTrip implements http.RoundTripper.
func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// passage is one request's way through the plugin.
type passage struct {
	leave  func()
	passed bool // the plugin has provided credentials
}

type passageKey struct{}

// Wrap wraps a transport that runs the plugin. A request then fails with the error of its context as soon as that ends, and
// with a PluginError if the plugin fails.
func (p *Plugin) Wrap(next http.RoundTripper) http.RoundTripper {
	if p == nil {
		return next
	}
	type result struct {
		response *http.Response
		err      error
	}
	return roundTripper(func(req *http.Request) (*http.Response, error) {
		ctx := req.Context()
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		select {
		case p.turn <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		leave, results := p.enter(), make(chan result)
		way := &passage{leave: sync.OnceFunc(func() { leave(); <-p.turn })}
		req = req.Clone(context.WithValue(ctx, passageKey{}, way))
		go func() {
			response, err := p.send(next, req, way)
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

// inside wraps the RoundTripper that the plugin's RoundTripper calls.
func (p *Plugin) inside(next http.RoundTripper) http.RoundTripper {
	return roundTripper(func(req *http.Request) (*http.Response, error) {
		way, ok := req.Context().Value(passageKey{}).(*passage)
		if !ok {
			return next.RoundTrip(req)
		}
		way.passed = true
		way.leave()
		response, err := next.RoundTrip(req)
		if err == nil && response.StatusCode == http.StatusUnauthorized { // client-go now runs the plugin again
			way.leave = p.enter()
		}
		return response, err
	})
}
