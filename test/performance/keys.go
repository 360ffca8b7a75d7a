package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/cluster"
	"github.com/distlock-dev/distlock/lock"
)

const (
	keysPerRound = 250 // 50,000 keys at the default -n
	keyWorkers   = 16
	scrapeEvery  = 5 * time.Second
)

// keyClient is a client with a per-key parent in a namespace of its own.
type keyClient struct {
	locker
	namespace string
}

func newKeyClient(ctx context.Context, s *testbed) (o keyClient, err error) {
	if o.namespace, err = s.newNamespace(ctx, "orders"); err != nil {
		return o, err
	}
	parent := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: o.namespace, Name: "orders"}, Spec: v1alpha1.DistLockSpec{PerKey: true}}
	if err := s.Client().Create(ctx, parent); err != nil {
		return o, err
	}
	o.locker, err = s.connect(s.Config(), o.namespace)
	return o, err
}

// use acquires and releases an order's lock.
func (o keyClient) use(ctx context.Context, order int) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	h, err := o.lock(ctx, lock.Key("orders", fmt.Sprintf("pi_%024d", order)))
	if err != nil {
		return err
	}
	return h.Release(ctx)
}

// measureFirstUse compares a new key with one that the client has just used, in each version.
func measureFirstUse(ctx context.Context, s *testbed, n int) (all []figure, err error) {
	testbeds, err := s.withBaseline(ctx)
	for i := 0; err == nil && i < len(testbeds); i++ {
		var figures []figure
		figures, err = testbeds[i].firstUse(ctx, n)
		all = append(all, figures...)
	}
	return all, err
}

func (s *testbed) firstUse(ctx context.Context, n int) (_ []figure, err error) {
	o, err := newKeyClient(ctx, s)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, o.close(ctx)) }()
	leaseUpdate, err := newReferenceLease(ctx, s, o.namespace)
	if err != nil {
		return nil, err
	}
	var samples [2][]time.Duration
	for first := 0; first < samplesPerBlock+n; first += samplesPerBlock {
		for i := range 2 * samplesPerBlock {
			began := time.Now()
			if err := o.use(ctx, first+i%samplesPerBlock); err != nil {
				return nil, err
			}
			samples[i/samplesPerBlock] = append(samples[i/samplesPerBlock], time.Since(began))
		}
		if _, err := leaseUpdate.rate(ctx, samplesPerBlock); err != nil {
			return nil, err
		}
	}
	return []figure{
		figureOf("key-existing"+s.suffix, "Acquire and release an existing key", samples[1][samplesPerBlock:], leaseUpdate.samples),
		figureOf("key-first"+s.suffix, "Acquire and release a new key", samples[0][samplesPerBlock:], leaseUpdate.samples),
	}, nil
}

// measureKeys uses many keys once each while the controller is scraped.
func measureKeys(ctx context.Context, s *testbed, keys int) (_ []measure, err error) {
	ports, err := cluster.FreePorts(ctx, 1)
	if err != nil {
		return nil, err
	}
	address := fmt.Sprint("127.0.0.1:", ports[0])
	s.controller.Stop(grace)
	if err := s.startController(ctx, "--metrics-secure=false", "--metrics-bind-address="+address); err != nil {
		return nil, err
	}
	o, err := newKeyClient(ctx, s)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, o.close(ctx)) }()
	if err := o.use(ctx, 0); err != nil { // waits for the controller
		return nil, err
	}
	began := time.Now()
	series, err := whileScraping(ctx, address, func() error {
		workers, ctx := errgroup.WithContext(ctx)
		workers.SetLimit(keyWorkers)
		for i := 1; i < keys; i++ {
			workers.Go(func() error { return o.use(ctx, i) })
		}
		return workers.Wait()
	})
	rate := float64(keys) / time.Since(began).Seconds()
	peak, peakErr := peakMemory(s.controller.PID())
	var left v1alpha1.DistLockList
	err = errors.Join(err, peakErr, s.Client().List(ctx, &left))
	return []measure{
		{"keys-rate", fmt.Sprintf("%d keys used once each, %d at a time", keys, keyWorkers), rate, "keys/s"},
		{"keys-peak-memory", "controller's peak memory", peak / (1 << 20), "MiB"},
		{"keys-series", "most DistLock series in one scrape", float64(series), ""},
		{"keys-left", "locks at the end", float64(len(left.Items)), ""},
	}, err
}

// whileScraping scrapes the controller during and after work, and returns the most series in a scrape.
func whileScraping(ctx context.Context, address string, work func() error) (series int, err error) {
	done := make(chan error, 1)
	go func() { done <- work() }()
	for working := true; working && err == nil; {
		select {
		case err = <-done:
			working = false
		case <-time.After(scrapeEvery):
		}
		body, scrapeErr := scrape(ctx, address)
		series, err = max(series, bytes.Count(body, []byte("\ndistlock_"))), errors.Join(err, scrapeErr)
	}
	return series, err
}

func scrape(ctx context.Context, address string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", http.NoBody)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("scraping the controller: %s", response.Status)
	}
	return io.ReadAll(response.Body)
}
