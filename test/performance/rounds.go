package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// concurrentRounds is the number of namespaces per version in which rounds run concurrently.
const concurrentRounds = 4

// measureRounds measures the start and the handover of Jobs. The versions run concurrently, because a round mostly
// waits for the Job controller.
func measureRounds(ctx context.Context, s *testbed) error {
	testbeds, err := s.withBaseline(ctx)
	if err != nil {
		return err
	}
	var rounds []sampler
	for _, on := range slices.Repeat(testbeds, concurrentRounds) {
		r, err := newRound(ctx, on)
		if err != nil {
			return err
		}
		rounds = append(rounds, r.run)
	}
	if err := s.results.discard(ctx, concurrently(rounds, 2), 1); err != nil {
		return err
	}
	return concurrently(rounds, (s.n+concurrentRounds-1)/concurrentRounds)(ctx)
}

// round passes a lock through three Jobs. The lock is free between rounds.
type round struct {
	*jobQueue
	reference sampler
}

func newRound(ctx context.Context, s *testbed) (r round, err error) {
	namespace, err := s.newNamespace(ctx)
	if err != nil {
		return r, err
	}
	if r.jobQueue, err = newJobQueue(ctx, s, namespace); err != nil {
		return r, err
	}
	update, err := s.leaseUpdater(ctx, namespace)
	r.reference = s.timed("job-reference", update)
	return r, err
}

// run takes one sample of each figure. The first Job is Indexed, so that the baseline also waits for its Complete
// condition.
func (r round) run(ctx context.Context) error {
	first := r.nextJob()
	first.Spec.CompletionMode = new(batchv1.IndexedCompletion)
	if err := r.reference(ctx); err != nil {
		return err
	}
	started, err := r.start(ctx, first)
	if err != nil {
		return err
	}
	_, fromComplete, err := r.handOverToNewJob(ctx)
	if err != nil {
		return err
	}
	fromPod, _, err := r.handOverToNewJob(ctx)
	if err != nil {
		return err
	}
	r.record("job-start", ms(started))
	r.record("job-from-complete", ms(fromComplete))
	r.record("job-from-pod", ms(fromPod))
	return r.finish(ctx)
}

// handOverToNewJob is handOver for a Job that it creates, once that Job is in the stored queue.
func (r round) handOverToNewJob(ctx context.Context) (fromPod, fromComplete time.Duration, err error) {
	j := r.nextJob()
	if err := r.create(ctx, j); err != nil {
		return 0, 0, err
	}
	_, err = r.versions.first(ctx, "a Job to be queued", lockVersion(func(l *v1alpha1.DistLock) bool {
		return slices.ContainsFunc(l.Status.Queue, func(w v1alpha1.Waiter) bool { return w.Owner == ownerOf(j) })
	}))
	if err := errors.Join(err, r.awaitReady(ctx, r.holder), r.reference(ctx)); err != nil {
		return 0, 0, err
	}
	return r.handOver(ctx)
}

// finish completes the last Job. Once the lock is free, it deletes all Jobs, and waits until the last pod is gone.
func (r round) finish(ctx context.Context) error {
	if _, _, err := r.complete(ctx, r.holder, r.pod); err != nil {
		return err
	}
	_, err := r.versions.first(ctx, "the lock to be free", lockVersion(func(l *v1alpha1.DistLock) bool {
		return l.Status.LastGranted == ownerOf(r.holder) && len(l.Status.Holders) == 0
	}))
	if err := errors.Join(err, r.Client().DeleteAllOf(ctx, &batchv1.Job{}, client.InNamespace(r.namespace), inBackground)); err != nil {
		return err
	}
	_, err = r.versions.first(ctx, "the deletion of a pod", deletion(r.pod))
	return err
}

// ownerOf returns the owner name of a Job's hold.
func ownerOf(j *batchv1.Job) string { return fmt.Sprintf("job/%s/%s", j.Name, j.UID) }
