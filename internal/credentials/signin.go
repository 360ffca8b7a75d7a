package credentials

import (
	"context"
	"net/http"

	"k8s.io/client-go/rest"
)

// SignIn runs the credential plugin of a configuration, if it has one, and sends no request. client-go keeps the credentials
// for all clients with that configuration. SignIn returns a PluginError if the plugin fails, or if ctx ends first.
func SignIn(ctx context.Context, config *rest.Config) error {
	config = rest.CopyConfig(config)
	p := Observe(config)
	if p == nil {
		return nil
	}
	transport, err := rest.HTTPWrappersForConfig(config, roundTripper(func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
	}))
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "/", http.NoBody)
	if err != nil {
		return err
	}
	response, err := p.Wrap(transport).RoundTrip(request)
	switch {
	case err == nil:
		return response.Body.Close()
	case ctx.Err() != nil:
		return &PluginError{Plugin: p.name}
	}
	return err
}
