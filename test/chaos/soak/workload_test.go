package soak

import (
	"context"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// workload is a set of locks, and CronJobs that use them every minute.
type workload struct {
	client    client.Client
	namespace string
	locks     int
	cronJobs  int
}

func (w workload) create(ctx context.Context) error {
	for i := range w.locks {
		if err := w.client.Create(ctx, w.lock(i)); err != nil {
			return err
		}
	}
	for i := range w.cronJobs {
		if err := w.client.Create(ctx, w.cronJob(i)); err != nil {
			return err
		}
	}
	return nil
}

// lock returns lock number i. Every fourth has a capacity or slots, some have limits, and some
// remember work.
func (w workload) lock(i int) *v1alpha1.DistLock {
	l := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: w.namespace, Name: lockName(i)}}
	switch i % 8 {
	case 0:
		l.Spec.Capacity = new(int32(3))
	case 3:
		l.Spec.Remember = 100
	case 4:
		l.Spec.Slots = []string{"red", "green", "blue"}
	}
	switch i % 7 {
	case 1:
		l.Spec.MaxHoldSeconds = new(int32(10))
		l.Spec.MaxHoldPolicy = v1alpha1.MaxHoldRequeue
	case 2:
		l.Spec.MinHoldSeconds = 1
	}
	return l
}

func lockName(i int) string { return fmt.Sprintf("lock-%d", i) }

// randomWork runs for up to two seconds, and fails one time in ten. After SIGTERM, it takes up to two more seconds, and
// fails every second time.
const randomWork = `pause() { sleep $((RANDOM % 2)).$((RANDOM % 10)) & wait; }
trap 'pause; exit $((RANDOM % 2))' TERM
pause
exit $((RANDOM % 10 == 0))`

// cronJob returns the ith CronJob. They vary in mode, parallelism, retries, timeouts, run-once work and number of
// locks.
func (w workload) cronJob(i int) *batchv1.CronJob {
	lock, nth := i%w.locks, i/w.locks
	job := fixture.Job("", "", "", "bash", "-c", randomWork).Spec
	job.BackoffLimit = new(int32(nth % 2))
	annotations := map[string]string{v1alpha1.LockAnnotation: lockName(lock)}
	switch {
	case lock%4 == 0 && nth%3 == 0:
		annotations[v1alpha1.ModeAnnotation] = string(v1alpha1.Exclusive)
	case lock%4 == 0 && nth%3 == 1:
		annotations[v1alpha1.PermitsAnnotation] = "2"
	case lock%4 == 1 && nth%2 == 0:
		annotations[v1alpha1.ModeAnnotation] = string(v1alpha1.Shared)
	case lock%8 == 3 && nth%2 == 0:
		annotations[v1alpha1.OnceAnnotation] = "report"
	}
	switch nth {
	case 3:
		job.Completions, job.Parallelism = new(int32(3)), new(int32(2))
	case 4:
		mode := batchv1.IndexedCompletion
		job.Completions, job.CompletionMode = new(int32(1)), &mode
	case 5:
		job.TTLSecondsAfterFinished = new(int32(1))
	case 6:
		annotations = map[string]string{v1alpha1.LockAnnotation: lockName(lock) + "," + lockName((lock+1)%w.locks)}
	case 7:
		annotations[v1alpha1.IfHeldAnnotation] = v1alpha1.SkipIfHeld
	case 8:
		annotations[v1alpha1.WaitTimeoutAnnotation] = "20s"
	}
	policy := batchv1.ForbidConcurrent
	if nth%3 == 2 {
		policy = batchv1.AllowConcurrent
	}
	return &batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Namespace: w.namespace, Name: fmt.Sprintf("cron-%d-%d", lock, nth), Annotations: annotations},
		Spec: batchv1.CronJobSpec{
			Schedule:                   "* * * * *",
			ConcurrencyPolicy:          policy,
			SuccessfulJobsHistoryLimit: new(int32(1)),
			FailedJobsHistoryLimit:     new(int32(1)),
			JobTemplate:                batchv1.JobTemplateSpec{Spec: job},
		},
	}
}

// suspend stops new Jobs.
func (w workload) suspend(ctx context.Context) error {
	for i := range w.cronJobs {
		err := w.client.Patch(ctx, w.cronJob(i), client.RawPatch(types.MergePatchType, []byte(`{"spec":{"suspend":true}}`)))
		if err != nil {
			return err
		}
	}
	return nil
}
