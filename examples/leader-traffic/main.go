// Command leader-traffic runs as several replicas, of which only the leader gets the requests of a Service.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/lock"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	route, err := newRoute("worker")
	if err != nil {
		return err
	}
	locks, err := lock.NewClient(nil)
	if err != nil {
		return err
	}
	defer locks.Close(context.Background())

	err = locks.Lead(ctx, "worker", func(ctx context.Context, h *lock.Hold) error {
		return serve(ctx, h, route)
	})
	if ctx.Err() != nil {
		return nil // a normal shutdown
	}
	return err
}

// serve answers requests until ctx ends. Only the leader listens, because a connection stays with its pod when the
// Service's selector changes.
func serve(ctx context.Context, h *lock.Hold, route *route) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", cmp.Or(os.Getenv("ADDRESS"), ":8080"))
	if err != nil {
		return err
	}
	server := &http.Server{Handler: handler(h, route.pod), ReadHeaderTimeout: 10 * time.Second}
	defer shutDown(ctx, server, h)
	serving, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { cancel(server.Serve(listener)) }()

	log.Println("listening on", listener.Addr())
	return route.keep(serving, h.Token())
}

// shutDown lets the current requests finish within the rest of the lease, and closes all connections. If they need longer,
// it ends the process, because closing a connection does not stop its handler.
func shutDown(ctx context.Context, server *http.Server, h *lock.Hold) {
	timeToStop := max(time.Until(h.ValidUntil()), time.Second)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeToStop)
	err := server.Shutdown(ctx)
	cancel()
	if err != nil {
		log.Fatal("exiting to stop the remaining requests: ", err)
	}
}

// handler is the application.
func handler(h *lock.Hold, pod string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		// A process that resumes after a pause can read a request before its context is canceled.
		if time.Until(h.ValidUntil()) <= 0 {
			http.Error(w, "no longer the leader", http.StatusServiceUnavailable)
			return
		}
		_, _ = fmt.Fprintln(w, pod, "leads with fencing token", h.Token())
	}
}
