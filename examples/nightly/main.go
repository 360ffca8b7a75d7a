// Command nightly is a batch that must succeed once a day. cron starts it on two servers at 23:00 UTC.
// Set cron's time zone to UTC, as docs/services/scheduler.md shows.
//
// A held lock does not mean that the work will be done, because its holder can fail or can already have crashed.
// Each server therefore waits for the lock, and skips the run only if the lock records it as done. The command
// exits with code 0 only if the run has succeeded, here or elsewhere, so it is safe to retry.
//
// Create its lock with kubectl apply -f lock.yaml. The command acquires that lock itself.
// If a Job runs it, do not annotate that Job with the same lock.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/distlock-dev/distlock/lock"
)

var timeOfDay = flag.Duration("at", 23*time.Hour, "the time after midnight UTC for which the batch is scheduled")

const (
	// summerTime is the most by which summer time moves a scheduler that uses local time.
	summerTime = 2 * time.Hour
	// clockSkew is how far this machine's clock can be behind the scheduler's.
	clockSkew = time.Minute
	// maxWait must exceed the longest run plus the lease, so that this server is still waiting if the other fails.
	maxWait = 2 * time.Hour
)

func main() {
	flag.Parse()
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
	return doOnce(ctx, locks, report)
}

// doOnce calls work unless the most recent scheduled run has succeeded. A timeout is an error.
func doOnce(ctx context.Context, locks *lock.Client, work func(context.Context, *lock.Hold) error) error {
	now := time.Now().UTC()
	scheduled := lastScheduledTime(now)
	next := scheduled.Add(24 * time.Hour)
	if next.Sub(now) <= summerTime { // an attempt that is early for the next run would be skipped as the last one
		return fmt.Errorf("it is %s UTC, but the batch is due at %s UTC: is the scheduler's time zone UTC?", now.Format("15:04"), next.Format("15:04"))
	}
	name := scheduled.Format("2006-01-02T150405Z")
	if err := locks.Do(ctx, "nightly", work, lock.Once(name), lock.Wait(maxWait)); err != nil {
		return fmt.Errorf("run %s: %w", name, err)
	}
	log.Printf("run %s is done", name)
	return nil
}

// lastScheduledTime returns the same time, in UTC, for every attempt at a run. With the current date instead, a retry
// after midnight would be recorded as the next run, which would then be skipped.
func lastScheduledTime(now time.Time) time.Time {
	day := now.UTC().Add(clockSkew - *timeOfDay).Truncate(24 * time.Hour)
	return day.Add(*timeOfDay)
}

// report does the work. Its context is canceled on SIGTERM, and if the lock is lost. Pass the token to the
// protected resource.
func report(ctx context.Context, h *lock.Hold) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err := fmt.Println("reporting with fencing token", h.Token())
	return err
}
