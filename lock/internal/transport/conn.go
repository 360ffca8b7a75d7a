// Package transport sends requests to the API server over connections that it controls.
//
// Requests have three priorities. Renewals are never queued. Releases wait only for other releases.
// Everything else shares one queue on another connection.
package transport

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/lockerr"
	"github.com/distlock-dev/distlock/internal/retry"
)

// A lease is lost if its renewal waits behind other requests, or on a connection that has died without an error. client-go
// shares connections and hides them, so the client manages its own. Every request for a lock or a claim passes through
// Conn.enter, which makes it wait for a slot and for the dial, and Conn.finish, which learns from its result whether the
// connection still works. A connection that seems dead is passed to onTimeout, which resets or replaces it.

// An API server accepts 100 concurrent streams per HTTP/2 connection. Beyond that, client-go would
// open another connection for each request.
const (
	maxStreams  = 100
	MaxWatches  = 48 // of one lock each
	MaxRequests = 48 // in addition to the watches
)

// Conn is one TCP connection to the API server, redialed on demand. It limits concurrency and leaves
// rate limiting to the API server. It is safe for concurrent use.
type Conn struct {
	// Queue is nil on a connection for renewals and releases, whose callers schedule all retries.
	Queue *Queue

	endpoint  *Endpoint
	rest      rest.Interface
	dialer    *dialer
	dialing   chan struct{} // held by the request that opens the connection
	onTimeout func(*Conn)
	silence   silence
	restart   restart
	reserved  int // streams; guarded by Rotating.mu
}

// Close aborts all requests and prevents redialing.
func (c *Conn) Close() {
	c.dialer.closed.Store(true)
	c.Reset()
}

// Reset aborts all requests. The next request redials.
func (c *Conn) Reset() { c.dialer.tracker.CloseAll() }

// WhyLate returns why a request has had no response. The error matches ErrUnavailable.
func (c *Conn) WhyLate() error { return c.endpoint.whyLate(c.Queue) }

func (e *Endpoint) whyLate(q *Queue) error {
	if q.Busy() {
		return cmp.Or(e.blockedByPlugin(), lockerr.ErrBusy)
	}
	return cmp.Or(e.blockedByPlugin(), lockerr.ErrNoResponse)
}

// enter waits until a request may be sent. The caller sends it with trace and then passes the result to
// done. While the connection is down, requests go one at a time, because each would otherwise dial.
func (c *Conn) enter(ctx context.Context, timeout time.Duration) (trace *httptrace.ClientTrace, done func(error), err error) {
	if err := c.Queue.Enter(ctx, timeout); err != nil {
		return nil, nil, err
	}
	entered := time.Now()
	finish := func(err error) { c.finish(ctx, entered, err) }
	if c.dialer.up.Load() {
		return &httptrace.ClientTrace{}, finish, nil
	}
	if err := acquire(ctx, c.dialing, time.After(timeout)); err != nil {
		c.Queue.Leave(false)
		if ctx.Err() == nil { // the dialing request is stuck too, and might have a longer timeout
			c.onTimeout(c)
		}
		return nil, nil, err
	}
	letNextIn := sync.OnceFunc(func() { <-c.dialing })
	if c.dialer.up.Load() {
		letNextIn()
	}
	connected := func(httptrace.GotConnInfo) {
		c.dialer.up.Store(true)
		letNextIn()
	}
	return &httptrace.ClientTrace{GotConn: connected}, func(err error) { finish(err); letNextIn() }, nil
}

func acquire(ctx context.Context, semaphore chan<- struct{}, expired <-chan time.Time) error {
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

// finish records the result of a request.
func (c *Conn) finish(ctx context.Context, entered time.Time, err error) {
	abandoned := err != nil && ctx.Err() != nil
	if !abandoned {
		c.silence.end()
	} else if c.silence.extend(entered) {
		c.onTimeout(c)
	}
	if err == nil || retry.IsResponse(err) {
		c.dialer.up.Store(true)
	}
	c.Queue.Leave(served(err))
}

// served reports whether a result shows a working API server.
func served(err error) bool {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	clientError := ok && status.ErrStatus.Code < http.StatusTooManyRequests
	return err == nil || clientError
}
