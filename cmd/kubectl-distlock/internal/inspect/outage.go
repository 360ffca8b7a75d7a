package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
	if status, isPage := errorPageIn(err); isPage {
		return fmt.Errorf("a proxy in front of the API server has responded with %d %s", status, http.StatusText(status))
	}
	return Explain(err)
}

// errorPageIn returns the status code of a response that is an HTML page. client-go would quote the whole page.
func errorPageIn(err error) (status int, isPage bool) {
	response, hasStatus := errors.AsType[*apierrors.StatusError](err)
	body, isUnexpected := apierrors.StatusCause(err, metav1.CauseTypeUnexpectedServerResponse)
	if !hasStatus || !isUnexpected {
		return 0, false
	}
	return int(response.Status().Code), strings.HasPrefix(http.DetectContentType([]byte(body.Message)), "text/html")
}
