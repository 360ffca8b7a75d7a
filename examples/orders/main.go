// Command orders charges the orders in its arguments, each under its own lock. It then prints its lock metrics,
// which a service would serve with promhttp.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"github.com/distlock-dev/distlock/lock"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, ids []string) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM) // stops the work, and so releases its lock
	defer stop()
	registry := prometheus.NewRegistry()
	locks, err := lock.NewClient(nil, exportTo(registry))
	if err != nil {
		return err
	}
	for _, id := range ids {
		err = errors.Join(err, charge(ctx, locks, id))
	}
	return errors.Join(err, locks.Close(ctx), printMetrics(registry))
}

func charge(ctx context.Context, locks *lock.Client, id string) error {
	return locks.Do(ctx, lock.Key("orders", id), func(ctx context.Context, h *lock.Hold) error {
		fmt.Println("charging order", id, "with fencing token", h.Token())
		return ctx.Err() // ctx is canceled if the lock is lost
	}, lock.Wait(30*time.Second))
}

func exportTo(registry prometheus.Registerer) lock.ClientOption {
	seconds := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "lock_event_seconds",
		Help: "Wait times of lock requests, and hold times of ended holds.",
	}, []string{"event"})
	registry.MustRegister(seconds)
	return lock.OnEvent(func(_ context.Context, e lock.Event) {
		event := string(e.Kind)
		if errors.Is(e.Err, lock.ErrHeld) || errors.Is(e.Err, lock.ErrBusy) {
			event = "contended"
		}
		seconds.WithLabelValues(event).Observe(e.Duration.Seconds())
	})
}

func printMetrics(registry prometheus.Gatherer) error {
	families, err := registry.Gather()
	for _, family := range families {
		if _, err := expfmt.MetricFamilyToText(os.Stdout, family); err != nil {
			return err
		}
	}
	return err
}
