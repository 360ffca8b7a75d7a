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
