package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
)

const (
	keysPerSample = 250 // 50,000 keys at the default -n
	keyWorkers    = 16
	scrapeEvery   = 5 * time.Second
	// keyParent is the parent of the per-key locks.
	keyParent = "orders"
)

// nextKeyUser returns an operation that acquires and releases the next of a fixed sequence of keys. It is safe for
// concurrent use.
func (c *contest) nextKeyUser() sampler {
	var used atomic.Int64
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, waitTimeout)
		defer cancel()
		return c.process(0).use(ctx, lock.Key(keyParent, fmt.Sprintf("pi_%024d", used.Add(1))))
	}
}

// measureNewKey compares a new key with one that the client has just used, in each version.
func measureNewKey(ctx context.Context, s *testbed) error {
	versions, err := s.productVersions(ctx)
	if err != nil {
		return err
	}
	return contendAll(ctx, versions, func(ctx context.Context, contests []*contest) error {
		var samplers []sampler
		for _, c := range contests {
			if err := c.create(ctx, newParent(c.namespace, keyParent)); err != nil {
				return err
			}
			samplers = append(samplers, c.timed("key-new", c.nextKeyUser()), c.timed("key-existing", c.nextKeyUser()), c.timed("key-reference", c.updateLease))
		}
		return s.sampleSideBySide(ctx, samplers)
	})
}

// measureKeys uses many keys once each while the controller is scraped.
func measureKeys(ctx context.Context, s *testbed) error {
	address, err := freeAddress(ctx)
	if err != nil {
		return err
	}
	s.controller.Stop(grace)
	if err := s.startController(ctx, "--metrics-secure=false", "--metrics-bind-address="+address); err != nil {
		return err
	}
	return s.distLock().contend(ctx, 1, func(ctx context.Context, c *contest) error {
		// Other locks would add series. The first key waits for the controller.
		useKey := c.nextKeyUser()
		err := errors.Join(s.Client().Delete(ctx, newLock(s.namespace, lockName)), s.Client().Delete(ctx, newLock(c.namespace, lockName)))
		if err := errors.Join(err, s.create(ctx, newParent(c.namespace, keyParent)), useKey(ctx)); err != nil {
			return err
		}
		workers := concurrently(slices.Repeat([]sampler{useKey}, keyWorkers), s.n*keysPerSample/keyWorkers)
		series, err := whileScraping(ctx, address, workers)
		var left v1alpha1.DistLockList
		if err := errors.Join(err, s.Client().List(ctx, &left)); err != nil {
			return err
		}
		s.record("keys-series", float64(series))
		s.record("keys-left", float64(len(left.Items)))
		return s.recordMemory("keys")
	})
}

// whileScraping scrapes the controller during and after work, and returns the most series in a scrape.
func whileScraping(ctx context.Context, address string, work sampler) (series int, err error) {
	controller := discovery.NewDiscoveryClientForConfigOrDie(&rest.Config{Host: "http://" + address}).RESTClient()
	done := make(chan error, 1)
	go func() { done <- work(ctx) }()
	for working := true; working && err == nil; {
		select {
		case err = <-done:
			working = false
		case <-time.After(scrapeEvery):
		}
		body, scrapeErr := controller.Get().AbsPath("/metrics").DoRaw(ctx)
		series, err = max(series, bytes.Count(body, []byte("\ndistlock_"))), errors.Join(err, scrapeErr)
	}
	return series, err
}
