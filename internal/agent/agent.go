// Package agent lets programs in any language take locks: it serves what package lock does as a
// small HTTP API, to this machine or this pod alone. docs/tasks/agent.md is for its users.
//
// The connection is the hold. A program asks for a lock, and the answer lasts as long as it holds
// it. When the program closes the connection, or dies, the lock is released.
package agent

import (
	"context"
	_ "embed" // for openapi.yaml
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/netutil"
	"golang.org/x/sync/semaphore"

	"github.com/distlock-dev/distlock/lock"
)

const (
	// maxConnections is how many there are at a time. Others wait until one of them is closed.
	maxConnections = 1000
	// maxLocks is how many programs can hold or want a lock at a time. The other connections are for those
	// that release theirs.
	maxLocks = 900
	// requestTime is how long a program may take to send a request.
	requestTime = 10 * time.Second
	// timeToStop is how long programs may take to stop when the agent has to. After it, and the
	// time for the releases, the 30 seconds that Kubernetes gives a pod are not over.
	timeToStop = 14 * time.Second
)

// openapi describes the API.
//
//go:embed openapi.yaml
var openapi []byte

// Agent serves the locks of a Client.
type Agent struct {
	Locks *lock.Client
	// Secret is what programs have to send. Without one, whoever can connect may ask.
	Secret string
	// Say tells people what went wrong, where no program can be told.
	Say func(format string, args ...any)

	holds    sync.Map            // held, by the ID that programs have
	places   *semaphore.Weighted // of programs that hold or want a lock
	stopping context.Context
}

// Serve answers requests until ctx ends. Then it tells the programs that hold a lock to stop, and
// returns when they have closed their connections, or did not in time. Until then they can say that their
// work is done. Close Locks after it.
func (a *Agent) Serve(ctx context.Context, l net.Listener) error {
	server := &http.Server{Handler: a.handler(ctx), ReadTimeout: requestTime, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(netutil.LimitListener(l, maxConnections)) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	inTime, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeToStop+2*time.Second)
	defer cancel()
	_ = a.places.Acquire(inTime, maxLocks) // when nobody has one any more
	if server.Shutdown(inTime) != nil {
		return server.Close()
	}
	return nil
}

// handler answers requests. After stopping has ended, nobody gets a lock.
func (a *Agent) handler(stopping context.Context) http.Handler {
	a.stopping, a.places = stopping, semaphore.NewWeighted(maxLocks)
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/locks/{name}", a.acquire)
	mux.HandleFunc("GET /v1/holds/{id}", a.check)
	mux.HandleFunc("DELETE /v1/holds/{id}", a.release)
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("ok\n")) })
	mux.HandleFunc("GET /openapi.yaml", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(openapi) })
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		refuse(w, http.StatusNotFound, "%s %s: there is no such request: GET /openapi.yaml lists them", r.Method, r.URL.Path)
	})
	return a.guard(mux)
}
