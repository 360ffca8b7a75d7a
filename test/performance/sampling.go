package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"golang.org/x/sync/errgroup"
	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"

	"github.com/distlock-dev/distlock/internal/testing/faults"
)

const (
	// warmUp is the number of discarded samples, which cover startup, connection setup and CEL compilation.
	warmUp = 5
	// samplesPerBlock is the number of consecutive samples of one kind. Grouping them keeps a write's aftereffects, such
	// as watch events, from skewing other kinds.
	samplesPerBlock = 10
)

// sampler performs an operation once, and records what it measures.
type sampler func(context.Context) error

// times calls the sampler n times.
func (f sampler) times(ctx context.Context, n int) error {
	for range n {
		if err := f(ctx); err != nil {
			return err
		}
	}
	return nil
}

// concurrently returns a sampler that calls each of the samplers n times, in its own goroutine.
func concurrently(samplers []sampler, n int) sampler {
	return func(ctx context.Context) error {
		group, ctx := errgroup.WithContext(ctx)
		for _, f := range samplers {
			group.Go(func() error { return f.times(ctx, n) })
		}
		return group.Wait()
	}
}

// record adds a sample to a series. The testbed's product and its fsync setting extend the series' name.
func (s *testbed) record(name string, sample float64) {
	if s.fsync {
		name = fsyncPrefix + name
	}
	s.results.add(name+s.suffix, sample)
}

// timed returns a sampler that records the duration of an operation.
func (s *testbed) timed(name string, operation sampler) sampler {
	return func(ctx context.Context) error {
		began := time.Now()
		if err := operation(ctx); err != nil {
			return fmt.Errorf("%s: %w", name+s.suffix, err)
		}
		s.record(name, ms(time.Since(began)))
		return nil
	}
}

// sample warms up, and then takes n samples. It records the writes per sample, by the controller and the clients, as
// NAME-writes.
func (s *testbed) sample(ctx context.Context, name string, n int, f sampler) error {
	progressf("%d samples of %s", n, name+s.suffix)
	if err := s.results.discard(ctx, f, warmUp); err != nil {
		return fmt.Errorf("%s: %w", name+s.suffix, err)
	}
	writes, err := s.writesDuring(func() error { return f.times(ctx, n) }, program, lockAgent)
	if err != nil {
		return fmt.Errorf("%s: %w", name+s.suffix, err)
	}
	s.record(name+"-writes", float64(writes)/float64(n))
	return nil
}

// sampleSideBySide rotates through the samplers in blocks until each has taken -n samples. The first rotation warms up.
func (s *testbed) sampleSideBySide(ctx context.Context, samplers []sampler) error {
	var rotation sampler = func(ctx context.Context) error {
		for _, f := range samplers {
			if err := f.times(ctx, samplesPerBlock); err != nil {
				return err
			}
		}
		return nil
	}
	if err := s.results.discard(ctx, rotation, 1); err != nil {
		return err
	}
	return rotation.times(ctx, (s.n+samplesPerBlock-1)/samplesPerBlock)
}

// pause waits for d, and fails if ctx ends first.
func pause(ctx context.Context, d time.Duration) error {
	faults.Pause(ctx, d)
	return context.Cause(ctx)
}

// withOwnConnection gives a client a separate connection. client-go opens one for each dialer.
func withOwnConnection(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Dial = (&net.Dialer{}).DialContext
	return config
}

// leaseUpdater creates a Lease, and returns an operation that renews it. That is the cheapest possible lock write, and
// so the reference for other durations. It uses JSON, as custom resources do.
func (s *testbed) leaseUpdater(ctx context.Context, namespace string) (sampler, error) {
	config := withOwnConnection(s.Config())
	config.ContentType, config.AcceptContentTypes = runtime.ContentTypeJSON, runtime.ContentTypeJSON
	c, err := coordinationclient.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	lease, err := c.Leases(namespace).Create(ctx, &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: "reference"},
		Spec:       coordinationv1.LeaseSpec{HolderIdentity: new("bench"), LeaseDurationSeconds: new(int32(15)), AcquireTime: new(metav1.NowMicro())},
	}, metav1.CreateOptions{})
	return func(ctx context.Context) (err error) {
		lease.Spec.RenewTime = new(metav1.NowMicro())
		lease, err = c.Leases(namespace).Update(ctx, lease, metav1.UpdateOptions{})
		return err
	}, err
}
