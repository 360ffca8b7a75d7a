package transport

import (
	"context"
	"slices"
	"sync"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
)

// Rotating has the connections for renewals and releases. It opens another one instead of making a
// request wait. A connection that falls silent is replaced without aborting the requests in flight, because it
// might only be slow. It is safe for concurrent use.
type Rotating struct {
	// Releases limits concurrent releases, so that a burst of them opens no further connections.
	Releases *Queue

	lifetime context.Context
	endpoint *Endpoint

	mu     sync.Mutex
	conns  []*Conn // at least one
	closed bool
}

// NewRotating returns a Rotating whose replaced connections are closed when lifetime ends, or earlier.
func NewRotating(lifetime context.Context, e *Endpoint) (*Rotating, error) {
	r := &Rotating{Releases: NewQueue(maxStreams), lifetime: lifetime, endpoint: e}
	conn, err := r.connect()
	r.conns = []*Conn{conn}
	return r, err
}

func (r *Rotating) connect() (*Conn, error) {
	conn, err := r.endpoint.Connect(nil)
	if err == nil {
		conn.onTimeout = r.Replace
		conn.dialer.up.Store(r.endpoint.config.Transport != nil) // a custom transport has its own connections
	}
	return conn, err
}

// Reserve returns a connection with a free stream. The caller sends one request at a time, and then
// calls done.
func (r *Rotating) Reserve() (_ *Conn, done func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.conns, func(c *Conn) bool { return c.reserved < maxStreams })
	if i < 0 && !r.closed {
		if next, err := r.connect(); err == nil { // otherwise client-go opens the connection
			i = len(r.conns)
			r.conns = append(r.conns, next)
		}
	}
	conn := r.conns[max(i, 0)]
	conn.reserved++
	return conn, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		conn.reserved--
	}
}

// Replace retires a connection if it is still in use.
func (r *Rotating) Replace(old *Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.Index(r.conns, old)
	if i < 0 || r.closed {
		return
	}
	next, err := r.connect()
	if err != nil { // for example, a certificate file has been removed
		old.Reset()
		return
	}
	next.restart.observe(lockerr.ErrNoResponse) // the silence can be a restart
	r.conns[i] = next
	retired, cancel := context.WithTimeout(r.lifetime, 3*retry.RequestTimeout) // no request takes longer
	context.AfterFunc(retired, func() {
		cancel()
		old.Close()
	})
}

// WhyLate returns why a request has had no response. queue is the one that it has passed, or nil. The
// error matches ErrUnavailable.
func (r *Rotating) WhyLate(queue *Queue) error { return r.endpoint.whyLate(queue) }

// Close aborts all requests and prevents redialing.
func (r *Rotating) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, c := range r.conns {
		c.Close()
	}
}

// Reopen undoes Close.
func (r *Rotating) Reopen() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = false
	for _, c := range r.conns {
		c.dialer.closed.Store(false)
	}
}

// Closed reports whether the connections are closed.
func (r *Rotating) Closed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closed
}
