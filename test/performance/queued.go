package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/distlock-dev/distlock/test/ecosystem/kueue"
)

const (
	noQueue, distLock = "No queue", "DistLock"
	// A Job's processing counts as finished when the API server has received no request for this long.
	quietRequests = 300 * time.Millisecond
)

// jobQueue is a way to run Jobs one at a time, on its own control plane.
type jobQueue struct {
	*jobBacklog
	name string
	cpu  time.Duration // of the API server, during the samples
}

// measureQueued compares the queues at each length. They alternate after every Job, so that other load affects them
// equally and they do not affect each other.
func measureQueued(ctx context.Context, s *testbed, n int, phase string) (t table, ratios []measure, err error) {
	t = table{name: phase, head: []string{"Queue", "Waiting Jobs", "Handover, ms", "API server CPU per Job, ms", "Relative CPU", "Peak memory, MiB"}}
	names := []string{noQueue, distLock}
	if phase == "kueue" {
		names = append(names, "StrictFIFO", "BestEffortFIFO")
	}
	var externalPeers []*testbed
	defer func() {
		for _, on := range externalPeers {
			err = errors.Join(err, on.stop())
		}
	}()
	ctx, cancel := context.WithCancel(ctx) // ends the watches before their control planes
	defer cancel()
	queues := make([]*jobQueue, len(names))
	for i, name := range names {
		on := s
		if name != distLock {
			if on, err = newTestbed(ctx, current, s.settings.in(slugify(name))); err != nil {
				return t, nil, err
			}
			externalPeers = append(externalPeers, on)
		}
		if queues[i], err = newJobQueue(ctx, on, name); err != nil {
			return t, nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	for _, waiting := range []int{1, 100, 1000} {
		if err := sampleQueues(ctx, queues, waiting, max(n/10, 2)); err != nil {
			return t, ratios, err
		}
		for _, q := range queues {
			row, err := q.row(queues[0].cpu)
			if err != nil {
				return t, ratios, err
			}
			t.rows = append(t.rows, row)
		}
		ratios = append(ratios, measure{fmt.Sprint("queued-cpu-", waiting), fmt.Sprint("CPU time of a gated Job to one without a lock, waiting: ", waiting), float64(queues[1].cpu) / float64(queues[0].cpu), "times"})
	}
	return t, ratios, nil
}

// newJobQueue sets up a queue by its name, which for Kueue is the queueing strategy. Only DistLock's control plane keeps
// DistLock's policies and controller.
func newJobQueue(ctx context.Context, s *testbed, name string) (*jobQueue, error) {
	p, err := newScenario(ctx, s, s.namespace)
	if err != nil {
		return nil, err
	}
	q := &jobQueue{name: name, jobBacklog: &jobBacklog{scenario: p, shape: func(j *batchv1.Job) {
		j.Spec.Template.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(kueue.Quota)}
		if name != distLock {
			j.Annotations, j.Labels = nil, map[string]string{kueue.QueueLabel: lockName}
		}
	}}}
	if name == distLock {
		return q, nil
	}
	s.controller.Stop(grace)
	if err := s.removePolicies(ctx); err != nil || name == noQueue {
		return q, err
	}
	log, err := os.Create(s.controllerLog())
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	manager, err := kueue.Start(ctx, s.Env, s.Dir(), "", log)
	if err != nil {
		return nil, err
	}
	s.controller, q.name = manager, "Kueue, "+name
	return q, kueue.CreateQueue(ctx, s.Env, s.namespace, lockName, name)
}

// sampleQueues fills the queues to a length, and measures n Jobs in each after one to warm up.
func sampleQueues(ctx context.Context, queues []*jobQueue, waiting, n int) error {
	var group errgroup.Group
	for _, q := range queues {
		group.Go(func() error {
			if q.name == noQueue {
				return q.fill(ctx, 0)
			}
			return errors.Join(q.fill(ctx, waiting), q.awaitQuiet(ctx))
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for i := range 1 + n {
		for _, q := range queues {
			if i == 1 {
				q.samples, q.cpu = samples{}, 0
			}
			if err := q.sample(ctx); err != nil {
				return fmt.Errorf("%s with %d waiting: %w", q.name, waiting, err)
			}
		}
		_, _ = fmt.Fprintf(os.Stderr, "bench: %d of %d Jobs with %d waiting\n", i, n, waiting)
	}
	return nil
}

// sample measures every step of a Job once: one is created, one starts, and one completes and is deleted.
func (q *jobQueue) sample(ctx context.Context) error {
	before, err := cpuTime(q.APIServer.PID())
	if err := errors.Join(err, q.handOver(ctx)); err != nil {
		return err
	}
	if _, err := q.versions.first(ctx, "a ready Job", jobVersion(q.holder, isReady)); err != nil {
		return err
	}
	if err := q.awaitQuiet(ctx); err != nil {
		return err
	}
	after, err := cpuTime(q.APIServer.PID())
	q.cpu += after - before
	return err
}

// awaitQuiet waits for a pause in the API server's request log.
func (s *testbed) awaitQuiet(ctx context.Context) error {
	var size int64
	return wait.PollUntilContextTimeout(ctx, quietRequests, idleTimeout, true, func(context.Context) (bool, error) {
		log, err := os.Stat(s.APIServer.LogFile)
		if err != nil {
			return false, err
		}
		quiet := log.Size() == size
		size = log.Size()
		return quiet, nil
	})
}

// row returns the results, with the CPU time also relative to a reference.
func (q *jobQueue) row(reference time.Duration) ([]string, error) {
	handovers := q.samples.nextFromComplete
	row := []string{q.name, "", "", fmt.Sprintf("%.0f", ms(q.cpu)/float64(len(handovers))), number(float64(q.cpu) / float64(reference)), ""}
	if q.name == noQueue {
		return row, nil
	}
	memory, err := peakMemory(q.controller.PID())
	row[1], row[2], row[5] = strconv.Itoa(q.waiting), fmt.Sprintf("%.0f", ms(median(handovers))), fmt.Sprintf("%.0f", memory/mib)
	return row, err
}
