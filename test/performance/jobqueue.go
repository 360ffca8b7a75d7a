package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/ecosystem/kueue"
)

// jobQueue runs Jobs one at a time.
type jobQueue struct {
	*kubelet
	lock             string // that the Jobs request, or empty
	holder           *batchv1.Job
	pod              *corev1.Pod // of the holder
	created, waiting int
	// createsSuspended is for a queue in which nothing else suspends a new Job.
	createsSuspended bool
	// onComplete is called in each handover as soon as the holder is Complete.
	onComplete func() error
}

// newJobQueue returns a queue in which one Job is running.
func newJobQueue(ctx context.Context, s *testbed, lock string) (*jobQueue, error) {
	k, err := newKubelet(ctx, s)
	if err != nil {
		return nil, err
	}
	q := &jobQueue{kubelet: k, lock: lock, onComplete: func() error { return nil }}
	q.holder = q.nextJob()
	if err := q.Client().Create(ctx, q.holder); err != nil {
		return nil, err
	}
	q.pod, err = q.runPod(ctx, q.holder)
	return q, err
}

// nextJob returns the next Job to create. If Kueue is installed, it needs the whole quota.
func (q *jobQueue) nextJob() *batchv1.Job {
	q.created++
	job := newQueuedJob(q.namespace, queuedJobName(q.created), q.lock)
	if q.createsSuspended {
		job.Spec.Suspend = new(true)
	}
	return job
}

func queuedJobName(number int) string { return fmt.Sprint("job-", number) }

// newQueuedJob returns a Job that requests a lock or, if lock is empty, a share of Kueue's quota.
func newQueuedJob(namespace, name, lock string) *batchv1.Job {
	j := newJob(namespace, name, lock)
	if lock == "" {
		j.Labels = map[string]string{kueue.QueueLabel: lockName}
	}
	j.Spec.Template.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse(kueue.JobCPU)}
	return j
}

// fill creates Jobs until the given number are waiting.
func (q *jobQueue) fill(ctx context.Context, waiting int) error {
	err := q.createAll(ctx, waiting-q.waiting, func(int) client.Object { return q.nextJob() })
	q.waiting = waiting
	return errors.Join(err, q.awaitSuspended(ctx), q.awaitQuiet(ctx))
}

// handOver completes the holder, replaces it with a new waiter, and runs the next Job's pod. It returns the time until
// that Job was resumed, from the end of the holder's pod and from its Complete condition.
func (q *jobQueue) handOver(ctx context.Context) (fromPod, fromComplete time.Duration, err error) {
	q.mu.Lock()
	q.versions = nil
	q.mu.Unlock()
	ended, complete, err := q.complete(ctx, q.holder, q.pod)
	if err := errors.Join(err, q.onComplete()); err != nil {
		return 0, 0, err
	}
	resumed, err := q.first(ctx, "the next Job to be resumed", func(v version) bool {
		j, ok := v.Object.(*batchv1.Job)
		return ok && j.UID != q.holder.UID && !fixture.Suspended(j) && !fixture.Complete(j)
	})
	if err != nil {
		return 0, 0, err
	}
	err = q.Client().Delete(ctx, q.holder, inBackground)
	if err == nil && q.waiting > 0 {
		err = q.Client().Create(ctx, q.nextJob())
	}
	if err != nil {
		return 0, 0, err
	}
	q.holder = resumed.Object.(*batchv1.Job)
	q.pod, err = q.runPod(ctx, q.holder)
	return resumed.at.Sub(ended), resumed.at.Sub(complete), err
}

// measureRounds measures the handover to a single waiting Job.
func measureRounds(ctx context.Context, s *testbed) error {
	q, err := newJobQueue(ctx, s, lockName)
	if err != nil {
		return err
	}
	if err := q.fill(ctx, 1); err != nil {
		return err
	}
	for range *samples {
		fromPod, fromComplete, err := q.handOver(ctx)
		if err != nil {
			return err
		}
		s.record("Job handover, from the end of the last pod", "Median, ms", ms(fromPod))
		s.record("Job handover, from the Complete condition", "Median, ms", ms(fromComplete))
	}
	return nil
}
