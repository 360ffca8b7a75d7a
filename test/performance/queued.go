package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/distlock-dev/distlock/test/ecosystem/kueue"
)

// queueLengths are the numbers of waiting Jobs at which the queues are compared.
var queueLengths = []int{1, 100, 1000}

// These products run stock Kueue instead of DistLock.
var strictFIFO, bestEffortFIFO = kueueProduct("StrictFIFO"), kueueProduct("BestEffortFIFO")

// kueueProduct returns a product whose controller is Kueue, with a quota for one Job and the given queueing strategy.
func kueueProduct(strategy string) *product {
	return &product{label: "Kueue, " + strategy, suffix: "-" + strategy, prepare: func(s *testbed, ctx context.Context) error {
		if err := s.uninstall(ctx); err != nil {
			return err
		}
		log, err := os.Create(s.logPath("kueue"))
		if err != nil {
			return err
		}
		defer func() { _ = log.Close() }()
		if s.controller, err = kueue.Start(ctx, s.Env, s.Dir(), "", log); err != nil {
			return err
		}
		s.programs = append(s.programs, s.controller)
		return kueue.CreateQueue(ctx, s.Env, s.namespace, lockName, strategy)
	}}
}

// measureQueued compares the handover and the API server's CPU time of gated Jobs with Jobs that have no queue.
func measureQueued(ctx context.Context, s *testbed) error {
	return compareQueues(ctx, s, bare, current)
}

// measureKueue is measureQueued with Kueue's queues as well.
func measureKueue(ctx context.Context, s *testbed) error {
	return compareQueues(ctx, s, bare, current, strictFIFO, bestEffortFIFO)
}

// compareQueues runs each product's queue on its own control plane. The first product must be bare.
func compareQueues(ctx context.Context, s *testbed, products ...*product) (err error) {
	queues := make([]*jobQueue, len(products))
	for i, p := range products {
		on := s
		if p != current {
			if on, err = s.alongside(ctx, p); err != nil {
				return err
			}
		}
		if queues[i], err = newProductQueue(ctx, on); err != nil {
			return err
		}
	}
	for _, waiting := range queueLengths {
		var filling errgroup.Group
		for _, q := range queues[1:] { // the first has no waiters
			filling.Go(func() error { return errors.Join(q.fill(ctx, waiting), q.awaitQuiet(ctx)) })
		}
		if err := errors.Join(queues[0].fill(ctx, 0), filling.Wait()); err != nil {
			return err
		}
		if err := sampleQueues(ctx, queues, queuedSeries(waiting), max(s.n/10, 2)); err != nil {
			return err
		}
	}
	return nil
}

func queuedSeries(waiting int) string { return fmt.Sprint("queued-", waiting) }

// newProductQueue returns a queue of Jobs for the testbed's product. Without a queue, each Job is created when the
// previous one is Complete.
func newProductQueue(ctx context.Context, s *testbed) (*jobQueue, error) {
	q, err := newJobQueue(ctx, s, s.namespace)
	q.adapt = func(j *batchv1.Job) {
		j.Spec.Template.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(kueue.Quota)}
		if s.product != current {
			j.Annotations, j.Labels = nil, map[string]string{kueue.QueueLabel: lockName}
		}
	}
	if s.product == bare {
		q.onComplete = func(ctx context.Context) error { return q.create(ctx, q.nextJob()) }
	}
	return q, err
}

// sampleQueues measures n Jobs in each queue, after one to warm up. The queues alternate after every Job, so that other
// load affects them equally and they do not affect each other.
func sampleQueues(ctx context.Context, queues []*jobQueue, name string, n int) (err error) {
	progressf("%d samples of %s", n, name)
	cpu := make([]time.Duration, len(queues))
	var rotation sampler = func(ctx context.Context) error {
		for i, q := range queues {
			// This covers every step of a Job once: one is created, one starts, and one completes and is deleted.
			used, err := q.serverCPUDuring(func() error {
				return errors.Join(q.handovers(name)(ctx), q.awaitReady(ctx, q.holder), q.awaitQuiet(ctx))
			})
			if err != nil {
				return fmt.Errorf("%s: %w", name+q.suffix, err)
			}
			cpu[i] += used
		}
		return nil
	}
	if err := queues[0].results.discard(ctx, rotation, 1); err != nil {
		return err
	}
	clear(cpu)
	if err := rotation.times(ctx, n); err != nil {
		return err
	}
	for i, q := range queues {
		q.record(name+"-cpu", ms(cpu[i])/float64(n)) // the mean, because single samples have a resolution of 10 ms
		if q.product != bare {
			err = errors.Join(err, q.recordMemory(name))
		}
	}
	return err
}
