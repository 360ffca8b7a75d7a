// Command nightly is started by cron on two servers and runs on only one.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/distlock-dev/distlock/lock"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	locks, err := lock.NewClient(nil) // the pod's service account, or your kubeconfig
	if err != nil {
		return err
	}
	defer locks.Close(context.Background())

	err = locks.TryDo(ctx, "nightly", report)
	if errors.Is(err, lock.ErrHeld) {
		fmt.Println("skipped:", err)
		return nil
	}
	return err
}

// report does the work. Its context is canceled on SIGTERM, and if the lock is lost. Pass the token to the
// protected resource.
func report(ctx context.Context, h *lock.Hold) error {
	fmt.Println("reporting with fencing token", h.Token())
	return ctx.Err()
}
