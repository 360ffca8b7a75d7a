// Package agent serves package lock over HTTP to processes on the same machine or in the same pod.
// See docs/services/agent.md.
//
// The connection is the hold: the response streams for as long as the client holds the lock, and the
// lock is released when the client disconnects.
package agent

import (
	"bytes"
	"context"
	_ "embed" // for openapi.yaml
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"golang.org/x/net/netutil"
	"golang.org/x/sync/semaphore"

	"github.com/distlock-dev/distlock/internal/retry"
	"github.com/distlock-dev/distlock/lock"
)

const (
	maxConnections = 1000
	// maxLocks limits holders and waiters, which leaves connections for releases.
	maxLocks = 900
	// readTimeout is how long a client can take to send a request, including its body.
	readTimeout = 10 * time.Second
	// quietDraining is how long a shutdown waits for holders before it says so. An earlier second signal would count as the first.
	quietDraining = time.Second
	// stopTimeout is how long holders have to stop once Agent.StopHolders is closed.
	stopTimeout = 14 * time.Second
	// closeTimeout is stopTimeout plus the time for the last requests of those holders.
	closeTimeout = stopTimeout + 2*time.Second
)

//go:embed openapi.yaml
var openapi []byte

// Agent serves the locks of a Client.
type Agent struct {
	Locks *lock.Client
	// Secret is the bearer token that clients must send. If it is empty, none is required.
	Secret string
	// Logf reports errors and warnings that cannot be sent to a client.
	Logf func(format string, args ...any)
	// TestCluster enables POST /test/expire/NAME. It is nil for a real cluster.
	TestCluster TestCluster
	// StopHolders is closed to tell the holders to stop. Close it no earlier than the context of Serve ends. If it is nil,
	// only its client ends a healthy hold.
	StopHolders <-chan struct{}

	holds       sync.Map            // of *held, by ID
	capacity    *semaphore.Weighted // one per holder or waiter
	connections connections
	stopping    context.Context
}

// Serve serves requests until ctx ends. It then grants nothing new, but keeps serving the holders, because their
// application can have received the same signal and be finishing its work. It returns when they have disconnected, or
// have timed out after StopHolders. Close Locks afterwards.
func (a *Agent) Serve(ctx context.Context, l net.Listener) error {
	server := &http.Server{
		Handler: a.handler(ctx), ReadTimeout: readTimeout, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
		ConnContext: withConnection, ConnState: a.connections.track,
	}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(netutil.LimitListener(l, maxConnections)) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	draining, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	go a.limitDraining(draining, giveUp)
	_ = a.capacity.Acquire(draining, maxLocks) // waits for all holders and waiters
	closing, cancel := context.WithTimeout(draining, closeTimeout)
	defer cancel()
	if server.Shutdown(closing) != nil {
		return server.Close()
	}
	return nil
}

// limitDraining gives up on the holders that have been told to stop and have not. Until then, it explains a long wait.
func (a *Agent) limitDraining(draining context.Context, giveUp context.CancelFunc) {
	notice := time.AfterFunc(quietDraining, func() {
		a.Logf("shutting down once the clients have released their locks; to tell them to stop, send the signal again")
	})
	retry.Await(draining, a.StopHolders)
	notice.Stop()
	waitFor(draining, closeTimeout)
	giveUp()
}

// handler returns the API. It grants no new hold after stopping has ended.
func (a *Agent) handler(stopping context.Context) http.Handler {
	a.stopping = stopping
	a.capacity = semaphore.NewWeighted(maxLocks)
	mux := http.NewServeMux()
	mux.Handle("POST /v1/locks/{name}", a.withBody(a.acquire))
	mux.Handle("GET /v1/holds/{id}", a.withBody(a.check))
	mux.Handle("DELETE /v1/holds/{id}", a.withBody(a.release))
	if a.TestCluster != nil {
		mux.Handle("POST /test/expire/{name}", a.withBody(a.expire))
	}
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("ok\n")) })
	mux.HandleFunc("GET /openapi.yaml", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/yaml")
		_, _ = w.Write(openapi)
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		reject(w, http.StatusNotFound, "%.20s %.100s: unknown route: see GET /openapi.yaml", r.Method, r.URL.Path)
	})
	return a.guard(mux)
}

// maxBody is the maximum size of a request body, in bytes.
const maxBody = 64 << 10

// withBody reads the body within readTimeout, and only then lets the handler keep the connection.
func (a *Agent) withBody(handle func(http.ResponseWriter, *http.Request, []byte)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
		switch _, tooLarge := errors.AsType[*http.MaxBytesError](err); {
		case tooLarge:
			reject(w, http.StatusRequestEntityTooLarge, "body: more than %d bytes: send a shorter one", maxBody)
		case errors.Is(err, os.ErrDeadlineExceeded):
			reject(w, http.StatusRequestTimeout, "body: incomplete after %s: send as many bytes as Content-Length declares", readTimeout)
		case err != nil:
			reject(w, http.StatusBadRequest, "body: cannot be read: %v: send it as the headers declare", err)
		default:
			_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
			a.connections.markBusy(r.Context())
			handle(w, r, bytes.TrimSpace(bytes.TrimPrefix(body, []byte("\uFEFF")))) // Windows tools write a byte order mark
		}
	}
}
