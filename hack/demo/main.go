// Command demo demonstrates DistLock on a temporary control plane: CronJobs and Jobs share a lock through a controller
// crash and an attempt to bypass it. It prints a summary, and exits with code 1 if a guarantee was violated. With the
// argument fleet, it demonstrates a multi-cluster lock.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	if err := runDemo(); err != nil {
		fmt.Fprintf(os.Stderr, "\n%s %v\n", red("The demo failed:"), err)
		os.Exit(1)
	}
}

func runDemo() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if len(os.Args) > 1 && os.Args[1] == "fleet" {
		return runFleetDemo(ctx)
	}
	began := time.Now()
	d, err := setUp(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.cleanUp()) }()
	for _, step := range []func(context.Context) error{
		d.scheduleCronJobs,
		d.contend,
		d.attemptBypass,
		d.crash,
		d.awaitCronJobs,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return d.summary(time.Since(began))
}
