package main

// This file measures how much an application that keeps writing a semaphore delays the release of its Jobs.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/lock"
)

const (
	// releasedJobs is the number of Jobs that finish together.
	releasedJobs = 40
	// samplesPerRelease is the number of requested samples for which the phase measures one pair of releases.
	samplesPerRelease = 20
	// steadyWork is the duration of each of the application's holds.
	steadyWork = 20 * time.Millisecond
	// releaseLimit is how long a release can take before it counts as stalled.
	releaseLimit = 2 * time.Minute
)

// measureRelease compares the time in which finished Jobs release a semaphore, with and without an application.
func measureRelease(ctx context.Context, s *testbed) error {
	if _, err := s.startReplica(ctx); err != nil {
		return err
	}
	row := fmt.Sprintf("Release of %d Jobs", releasedJobs)
	for range max(*samples/samplesPerRelease, 1) {
		alone, err := s.timeRelease(ctx, false)
		if err != nil {
			return err
		}
		beside, err := s.timeRelease(ctx, true)
		if err != nil {
			return err
		}
		s.record(row, "Without an application, ms", ms(alone))
		s.record(row, "With an application, ms", ms(beside))
		s.record(row, "Ratio", float64(beside)/float64(alone))
	}
	return nil
}

// timeRelease runs a batch of Jobs on a new semaphore. It returns the time from the end of the first pod to the end of the
// last Job's hold.
func (s *testbed) timeRelease(ctx context.Context, withApplication bool) (time.Duration, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	batch := *s
	var err error
	batch.namespace, err = s.createApplicationLock(ctx, v1alpha1.DistLockSpec{Capacity: new(int32(releasedJobs + 10))})
	if err != nil {
		return 0, err
	}
	k, err := newKubelet(ctx, &batch)
	if err != nil {
		return 0, err
	}
	pods, err := k.runBatch(ctx)
	if err != nil {
		return 0, err
	}

	application, ctx := errgroup.WithContext(ctx)
	if withApplication {
		application.Go(func() error { return batch.useSteadily(ctx) })
	}
	faults.Pause(ctx, applicationWarmUp)
	took, err := k.finishBatch(ctx, pods)
	cancel()
	return took, errors.Join(err, application.Wait())
}

// runBatch creates the Jobs, and returns their pods once all are running.
func (k *kubelet) runBatch(ctx context.Context) ([]*corev1.Pod, error) {
	jobs := make([]*batchv1.Job, releasedJobs)
	for i := range jobs {
		jobs[i] = newJob(k.namespace, fmt.Sprint("job-", i), applicationLock)
	}
	if err := k.createAll(ctx, len(jobs), func(i int) client.Object { return jobs[i] }); err != nil {
		return nil, err
	}
	pods := make([]*corev1.Pod, len(jobs))
	starts, ctx := errgroup.WithContext(ctx)
	for i, job := range jobs {
		starts.Go(func() (err error) {
			pods[i], err = k.runPod(ctx, job)
			return err
		})
	}
	return pods, starts.Wait()
}

// finishBatch lets the pods succeed, and returns how long it then takes until no Job holds the lock.
func (k *kubelet) finishBatch(ctx context.Context, pods []*corev1.Pod) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, releaseLimit)
	defer cancel()
	locks, err := k.watch(ctx, &v1alpha1.DistLockList{})
	if err != nil {
		return 0, err
	}
	defer locks.Stop()
	began := time.Now()
	for _, pod := range pods {
		if err := k.setPodStatus(ctx, pod, corev1.PodSucceeded, corev1.ConditionFalse); err != nil {
			return 0, err
		}
	}
	isOfJob := func(h v1alpha1.Hold) bool { return protocol.IsJob(h.Ref) }
	for e := range locks.ResultChan() {
		l, isLock := e.Object.(*v1alpha1.DistLock)
		if isLock && l.Name == applicationLock && !slices.ContainsFunc(l.Status.Holders, isOfJob) {
			return time.Since(began), nil
		}
	}
	return 0, fmt.Errorf("the Jobs still hold the lock after %s", time.Since(began).Round(time.Second))
}

// useSteadily acquires and releases applicationLock in a loop until ctx ends.
func (s *testbed) useSteadily(ctx context.Context) error {
	application, err := s.newClient(ctx, s.namespace)
	if err != nil {
		return err
	}
	work := func(ctx context.Context, _ *lock.Hold) error {
		faults.Pause(ctx, steadyWork)
		return nil
	}
	for ctx.Err() == nil {
		if err := application.Do(ctx, applicationLock, work); err != nil && ctx.Err() == nil {
			return fmt.Errorf("the application: %w", err)
		}
	}
	return nil
}
