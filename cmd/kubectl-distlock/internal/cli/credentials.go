package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/credentials"
)

const (
	// pluginRetryDelay is the least time between two runs of a failing credential plugin, which can open a browser.
	pluginRetryDelay = 3 * time.Second
	// normalPluginTime is how long a credential plugin can run without waiting for the user.
	normalPluginTime = 3 * time.Second
)

// NewHTTPClient returns a client whose errors name a credential plugin that has failed or is late. It also returns that
// plugin, or nil.
func NewHTTPClient(config *rest.Config) (*http.Client, *credentials.Plugin, error) {
	config = rest.CopyConfig(config)
	plugin := credentials.Observe(config)
	transport, err := rest.TransportFor(config)
	if err != nil {
		return nil, nil, err
	}
	if plugin != nil {
		transport = signInReporter{next: plugin.Wrap(transport), plugin: plugin}
	}
	return &http.Client{Transport: transport, Timeout: config.Timeout}, plugin, nil
}

// LimitSignIns delays each run of a credential plugin that has failed, for a subcommand with many concurrent retries. Requests
// fail meanwhile, so it does not suit one that keeps or withdraws a claim. Call it before the first request.
func (c *Cluster) LimitSignIns() {
	if c.credentials != nil {
		c.credentials.RetryDelay = pluginRetryDelay
	}
}

// PendingSignIn returns an error while the credential plugin seems to be waiting for the user, and otherwise nil.
func (c *Cluster) PendingSignIn() error { return c.credentials.BlockedFor(normalPluginTime) }

// signInReporter names the credential plugin in the error of a request that has timed out while waiting for it.
type signInReporter struct {
	next   http.RoundTripper
	plugin *credentials.Plugin
}

// RoundTrip implements http.RoundTripper.
func (s signInReporter) RoundTrip(req *http.Request) (*http.Response, error) {
	response, err := s.next.RoundTrip(req)
	if blocked := s.plugin.Blocked(); blocked != nil && errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("%w: %w", blocked, err)
	}
	return response, err
}
