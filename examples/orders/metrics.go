package main

import (
	"context"
	"errors"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"github.com/distlock-dev/distlock/lock"
)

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
