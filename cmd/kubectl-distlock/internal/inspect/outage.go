package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"syscall"

	"github.com/distlock-dev/distlock/internal/credentials"
)

// ErrNoResponse explains a request that is late, or that has timed out.
var ErrNoResponse = errors.New("the API server has not responded")

// ExplainOutage is Explain for a read that is repeated. It leaves out the request, which says nothing about an outage.
func ExplainOutage(err error) error {
	if plugin, failed := errors.AsType[*credentials.PluginError](err); failed {
		return plugin
	}
	if timeout, is := errors.AsType[net.Error](err); errors.Is(err, context.DeadlineExceeded) || (is && timeout.Timeout()) {
		return ErrNoResponse
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
		return errors.New("the connection to the API server was closed")
	}
	if request, failed := errors.AsType[*url.Error](err); failed {
		return fmt.Errorf("the API server cannot be reached: %w", request.Err)
	}
	return Explain(err)
}
