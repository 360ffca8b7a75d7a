package transport

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
	clienttransport "k8s.io/client-go/transport"
	"k8s.io/client-go/util/connrotation"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/credentials"
)

const dialTimeout = 5 * time.Second

// Endpoint is a namespace of an API server, and the credentials for it. It is safe for concurrent use.
type Endpoint struct {
	config      *rest.Config
	namespace   string
	credentials *credentials.Plugin
}

// NewEndpoint returns an Endpoint without dialing.
func NewEndpoint(config *rest.Config, namespace string) (*Endpoint, error) {
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		return nil, err
	}
	config = rest.CopyConfig(config)
	config.QPS = -1
	config.RateLimiter = nil
	config.Timeout = 0
	config.GroupVersion = &v1alpha1.GroupVersion
	config.APIPath = "/apis"
	config.NegotiatedSerializer = retainingSerializer{serializer.NewCodecFactory(scheme).WithoutConversion()}
	config.ContentType = runtime.ContentTypeJSON
	config.AcceptContentTypes = runtime.ContentTypeJSON
	config.UserAgent = cmp.Or(config.UserAgent, rest.DefaultKubernetesUserAgent())
	return &Endpoint{config: config, namespace: namespace, credentials: credentials.Observe(config)}, nil
}

// Connect returns a Conn whose requests pass through a queue, without dialing.
func (e *Endpoint) Connect(queue *Queue) (*Conn, error) {
	d := &dialer{dial: e.config.Dial, tracker: connrotation.NewConnectionTracker()}
	client, err := e.restClient(d)
	if err != nil {
		return nil, fmt.Errorf("creating a client for the API server at %s: %w", e.config.Host, err)
	}
	return &Conn{Queue: queue, endpoint: e, rest: client, dialer: d, dialing: make(chan struct{}, 1), onTimeout: (*Conn).Reset}, nil
}

func (e *Endpoint) restClient(d *dialer) (rest.Interface, error) {
	config := *e.config
	config.Dial = d.open // a custom dialer keeps client-go from sharing the connection
	settings, err := config.TransportConfig()
	if err != nil {
		return nil, err
	}
	if settings.Proxy == nil { // the default, but this keeps the transport out of client-go's global cache
		settings.Proxy = http.ProxyFromEnvironment
	}
	transport, err := clienttransport.New(settings)
	if err != nil {
		return nil, err
	}
	return rest.RESTClientForConfigAndClient(&config, &http.Client{Transport: e.credentials.Wrap(transport)})
}

// dialer tracks the TCP connections of a Conn. It must not refer to the Conn: client-go's goroutines keep
// the dialer alive until the transport is garbage collected.
type dialer struct {
	dial    connrotation.DialFunc // nil for the default
	tracker *connrotation.ConnectionTracker
	closed  atomic.Bool
	up      atomic.Bool // the current connection has carried a request
}

// open dials and registers a connection. A canceled request keeps dialing, so a connection can come up
// after Close.
func (d *dialer) open(ctx context.Context, network, address string) (net.Conn, error) {
	dial := d.dial
	if dial == nil {
		dial = (&net.Dialer{Timeout: dialTimeout, KeepAlive: 30 * time.Second}).DialContext
	}
	conn, err := dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	d.up.Store(false)
	conn = d.tracker.Track(&trackedConn{conn, &d.up})
	if d.closed.Load() {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	return conn, nil
}

type trackedConn struct {
	net.Conn
	up *atomic.Bool
}

// Close implements net.Conn.
func (t *trackedConn) Close() error {
	t.up.Store(false)
	return t.Conn.Close()
}
