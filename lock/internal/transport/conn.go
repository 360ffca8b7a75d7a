// Package transport sends requests to the API server over connections that it controls.
package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/connrotation"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockerr"
)

const dialTimeout = 5 * time.Second

// An API server accepts 100 concurrent streams per HTTP/2 connection. Beyond that, client-go would
// open another connection.
const (
	MaxWatches  = 48  // of one lock each
	MaxRequests = 48  // in addition to the watches
	maxRenewals = 100 // on a connection without watches
)

// Conn is one TCP connection to the API server, redialed on demand. It limits concurrency and leaves
// rate limiting to the API server. It is safe for concurrent use.
type Conn struct {
	rest      rest.Interface
	namespace string
	tracker   *connrotation.ConnectionTracker
	inFlight  chan struct{} // semaphore of requests
	dialing   chan struct{} // held by the request that opens the connection
	closed    atomic.Bool
	up        atomic.Bool // the current connection has carried a request
	onTimeout func(*Conn)
}

// New returns a Conn for the given number of concurrent requests, without dialing.
func New(config *rest.Config, namespace string, requests int) (*Conn, error) {
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		return nil, err
	}
	c := &Conn{
		namespace: namespace, tracker: connrotation.NewConnectionTracker(),
		inFlight: make(chan struct{}, requests), dialing: make(chan struct{}, 1), onTimeout: (*Conn).Reset,
	}
	config = rest.CopyConfig(config)
	config.Dial = c.tracked(config.Dial) // a custom dialer keeps client-go from sharing the connection
	config.QPS, config.RateLimiter, config.Timeout = -1, nil, 0
	config.GroupVersion, config.APIPath = &v1alpha1.GroupVersion, "/apis"
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.ContentType, config.AcceptContentTypes = runtime.ContentTypeJSON, runtime.ContentTypeJSON
	config.UserAgent = cmp.Or(config.UserAgent, rest.DefaultKubernetesUserAgent())
	var err error
	if c.rest, err = rest.RESTClientFor(config); err != nil {
		return nil, fmt.Errorf("creating a client for the API server at %s: %w", config.Host, err)
	}
	return c, nil
}

// tracked registers the connections that dial opens. A canceled request keeps dialing, so a
// connection can come up after Close.
func (c *Conn) tracked(dial connrotation.DialFunc) connrotation.DialFunc {
	if dial == nil {
		dial = (&net.Dialer{Timeout: dialTimeout, KeepAlive: 30 * time.Second}).DialContext
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		c.up.Store(false)
		conn = c.tracker.Track(&trackedConn{conn, &c.up})
		if c.closed.Load() {
			_ = conn.Close()
			return nil, net.ErrClosed
		}
		return conn, nil
	}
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

// Close aborts all requests and prevents redialing.
func (c *Conn) Close() {
	c.closed.Store(true)
	c.Reset()
}

// Closed reports whether the connection is closed.
func (c *Conn) Closed() bool { return c.closed.Load() }

// Reopen undoes Close.
func (c *Conn) Reopen() { c.closed.Store(false) }

// Reset aborts all requests. The next request redials.
func (c *Conn) Reset() { c.tracker.CloseAll() }

// admit waits until a request may be sent. The caller sends it with trace and then calls done. While
// the connection is down, requests go one at a time, because each would otherwise dial.
func (c *Conn) admit(ctx context.Context, timeout time.Duration) (trace *httptrace.ClientTrace, done func(), err error) {
	expired := time.After(timeout)
	if err := enter(ctx, c.inFlight, expired); err != nil {
		return nil, nil, err
	}
	if c.up.Load() {
		return &httptrace.ClientTrace{}, func() { <-c.inFlight }, nil
	}
	if err := enter(ctx, c.dialing, expired); err != nil {
		<-c.inFlight
		if ctx.Err() == nil { // the dialing request is stuck too, and might have a longer timeout
			c.onTimeout(c)
		}
		return nil, nil, err
	}
	admitNext := sync.OnceFunc(func() { <-c.dialing })
	if c.up.Load() {
		admitNext()
	}
	connected := func(httptrace.GotConnInfo) {
		c.up.Store(true)
		admitNext()
	}
	return &httptrace.ClientTrace{GotConn: connected}, func() { admitNext(); <-c.inFlight }, nil
}

func enter(ctx context.Context, semaphore chan<- struct{}, expired <-chan time.Time) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case semaphore <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-expired:
		return lockerr.ErrNoResponse
	}
}

func (c *Conn) recordResult(err error) {
	if status := apierrors.APIStatus(nil); err == nil || errors.As(err, &status) {
		c.up.Store(true)
	}
}
