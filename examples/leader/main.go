// Command leader runs as several replicas, of which one works while the others stand by.
package main

import (
	"context"
	"fmt"
	"log"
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
	locks, err := lock.NewClient(nil) // the pod's service account, or your kubeconfig
	if err != nil {
		return err
	}
	defer locks.Close(context.Background())

	err = locks.Lead(ctx, "worker", work)
	if ctx.Err() != nil {
		return nil // a normal shutdown
	}
	return err
}

// work runs on the leader. Its context is canceled on SIGTERM, and if the lock is lost.
func work(ctx context.Context, h *lock.Hold) error {
	stopped := make(chan struct{})
	defer close(stopped)
	go exitIfStillWorking(h, stopped)

	for ctx.Err() == nil {
		fmt.Println("working with fencing token", h.Token())
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
	fmt.Println("stepping down:", context.Cause(ctx))
	return nil
}

// exitIfStillWorking ends the process if the work outlasts a lost or revoked hold, because the next leader is about to start.
func exitIfStillWorking(h *lock.Hold, stopped <-chan struct{}) {
	select {
	case <-stopped:
		return
	case <-h.Lost():
	}
	timeToStop := max(time.Until(h.ValidUntil()), time.Second)
	select {
	case <-stopped:
	case <-time.After(timeToStop):
		log.Fatal("still working after losing the lock")
	}
}
