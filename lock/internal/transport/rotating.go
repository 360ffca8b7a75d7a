package transport

import (
	"context"
	"sync/atomic"
	"time"

	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/lock/internal/retry"
)

// Rotating is the connection for renewals and releases. When it stalls, it is replaced without
// aborting the requests in flight, because it might only be slow. It is safe for concurrent use.
type Rotating struct {
	lifetime  context.Context
	config    *rest.Config
	namespace string
	current   atomic.Pointer[Conn]
}

// NewRotating returns a Rotating whose replaced connections are closed when lifetime ends, or earlier.
func NewRotating(lifetime context.Context, config *rest.Config, namespace string) (*Rotating, error) {
	r := &Rotating{lifetime: lifetime, config: config, namespace: namespace}
	conn, err := r.connect()
	r.current.Store(conn)
	return r, err
}

func (r *Rotating) connect() (*Conn, error) {
	conn, err := New(r.config, r.namespace, maxRenewals)
	if err == nil {
		conn.onTimeout = r.Replace
	}
	return conn, err
}

// Current returns the connection for new requests.
func (r *Rotating) Current() *Conn { return r.current.Load() }

// Replace retires a connection if it is still the current one.
func (r *Rotating) Replace(old *Conn) {
	if r.Current() != old || old.Closed() {
		return
	}
	next, err := r.connect()
	if err != nil { // for example, a certificate file has been removed
		old.Reset()
		return
	}
	if !r.current.CompareAndSwap(old, next) {
		return
	}
	stop := context.AfterFunc(r.lifetime, old.Close)
	time.AfterFunc(3*retry.RequestTimeout, func() { // no request takes longer
		stop()
		old.Close()
	})
}
