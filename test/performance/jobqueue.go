package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// jobQueue runs Jobs one at a time, by default behind the lock lockName.
type jobQueue struct {
	*kubelet
	holder           *batchv1.Job
	pod              *corev1.Pod // of the holder
	created, waiting int
	// adapt, if set, changes each Job before it is created.
	adapt func(*batchv1.Job)
	// onComplete, if set, is called in each handover as soon as the holder is Complete.
	onComplete func(context.Context) error
}

func newJobQueue(ctx context.Context, s *testbed, namespace string) (*jobQueue, error) {
	k, err := newKubelet(ctx, s, namespace)
	return &jobQueue{kubelet: k}, err
}

// nextJob returns the next Job to create.
func (q *jobQueue) nextJob() *batchv1.Job {
	q.created++
	j := newJob(q.namespace, fmt.Sprint("job-", q.created), lockName)
	if q.adapt != nil {
		q.adapt(j)
	}
	return j
}

// start creates a Job in an empty queue and runs its pod. It returns the time until the Job was resumed.
func (q *jobQueue) start(ctx context.Context, j *batchv1.Job) (time.Duration, error) {
	if err := q.create(ctx, j); err != nil {
		return 0, err
	}
	created := time.Now()
	resumed, err := q.versions.first(ctx, "a Job on a free lock to be resumed", jobVersion(j, isResumed))
	if err != nil {
		return 0, err
	}
	q.holder = j
	q.pod, err = q.runPod(ctx, j)
	return resumed.at.Sub(created), err
}

// fill creates Jobs until one is running and the given number are waiting.
func (q *jobQueue) fill(ctx context.Context, waiting int) error {
	if q.holder == nil {
		if _, err := q.start(ctx, q.nextJob()); err != nil {
			return err
		}
	}
	if err := q.createAll(ctx, "waiting Jobs", waiting-q.waiting, func(int) client.Object { return q.nextJob() }); err != nil {
		return err
	}
	q.waiting = waiting
	return q.awaitSuspended(ctx)
}

// handOver completes the holder, and runs the next Job's pod. It returns the time until that Job was
// resumed, from the end of the holder's pod and from its Complete condition.
func (q *jobQueue) handOver(ctx context.Context) (fromPod, fromComplete time.Duration, err error) {
	if err := q.awaitReady(ctx, q.holder); err != nil {
		return 0, 0, err
	}
	q.versions.forget()
	ended, complete, err := q.complete(ctx, q.holder, q.pod)
	if err == nil && q.onComplete != nil {
		err = q.onComplete(ctx)
	}
	if err != nil {
		return 0, 0, err
	}
	resumed, err := q.versions.first(ctx, "the next Job to be resumed", func(v version) bool {
		j, ok := v.object.(*batchv1.Job)
		return ok && !v.deleted && j.UID != q.holder.UID && isResumed(j) && !isComplete(j)
	})
	if err != nil {
		return 0, 0, err
	}
	q.holder = resumed.object.(*batchv1.Job)
	q.pod, err = q.runPod(ctx, q.holder)
	return resumed.at.Sub(ended), resumed.at.Sub(complete), err
}

// handovers returns a sampler for NAME-from-pod and NAME-from-complete that keeps the number of Jobs constant.
func (q *jobQueue) handovers(name string) sampler {
	return func(ctx context.Context) error {
		former := q.holder
		fromPod, fromComplete, err := q.handOver(ctx)
		if err != nil {
			return err
		}
		q.record(name+"-from-pod", ms(fromPod))
		q.record(name+"-from-complete", ms(fromComplete))
		if err := q.Client().Delete(ctx, former, inBackground); err != nil || q.waiting == 0 {
			return err
		}
		return q.create(ctx, q.nextJob())
	}
}

// sampleHandovers measures -n handovers with the given number of waiting Jobs.
func (q *jobQueue) sampleHandovers(ctx context.Context, name string, waiting int) error {
	if err := errors.Join(q.fill(ctx, waiting), q.awaitIdle(ctx)); err != nil {
		return err
	}
	return q.sample(ctx, name, q.n, q.handovers(name))
}

// fewWaiting and manyWaiting are the queue lengths that are compared.
const fewWaiting, manyWaiting = 50, 5000

// measureWaiting measures Job handovers in a short and in a long queue.
func measureWaiting(ctx context.Context, s *testbed) error {
	q, err := newJobQueue(ctx, s, s.namespace)
	if err != nil {
		return err
	}
	if err := q.sampleHandovers(ctx, "waiting-few", fewWaiting); err != nil {
		return err
	}
	if err := q.sampleHandovers(ctx, "waiting-many", manyWaiting); err != nil {
		return err
	}
	return s.recordMemory("waiting")
}
