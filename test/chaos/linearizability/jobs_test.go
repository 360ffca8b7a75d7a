package linearizability

import (
	"context"
	"fmt"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/chaos/linearizability/history"
)

// createJobs creates gated Jobs until ctx ends. Each of their pods is a worker with one
// turn.
func (s *testbed) createJobs(ctx context.Context, d *faults.Rand) {
	for n := 1; faults.Pause(ctx, d.Duration(4*time.Second)); n++ {
		job := s.job(fmt.Sprint("job", n), asked[d.IntN(len(asked))], max(0, d.IntN(4)-2), d)
		_ = s.create(ctx, job)
	}
}

// create creates an object, even if the API server is down at first or its response is lost.
func (s *testbed) create(ctx context.Context, o client.Object) error {
	return fixture.Retry(ctx, func(ctx context.Context) error { return client.IgnoreAlreadyExists(s.Client().Create(ctx, o)) })
}

// job returns a random Job, which may have a wait timeout or run-once work.
func (s *testbed) job(name, lock string, permits int, d *faults.Rand) *batchv1.Job {
	annotations := map[string]string{v1alpha1.LockAnnotation: lock, v1alpha1.ModeAnnotation: string(v1alpha1.Exclusive)}
	work, keep := history.Work(lock), int32(20) // time to see that the Job has finished
	switch {
	case work != "":
		annotations[v1alpha1.OnceAnnotation] = work
		permits, keep = 0, 300
	case permits > 0:
		annotations[v1alpha1.ModeAnnotation], annotations[v1alpha1.PermitsAnnotation] = string(v1alpha1.Shared), strconv.Itoa(permits)
	}
	switch d.IntN(6) {
	case 0:
		annotations[v1alpha1.WaitTimeoutAnnotation] = "5s"
	case 1:
		if work == "" {
			annotations[v1alpha1.IfHeldAnnotation] = v1alpha1.SkipIfHeld
		}
	}
	if history.IsMultiLock(lock) {
		delete(annotations, v1alpha1.PermitsAnnotation) // these go with one lock only
		permits = min(permits, 1)                       // of each
	}
	if ahead := history.Ahead(lock); ahead > 0 {
		annotations[v1alpha1.AheadAnnotation] = ahead.String()
	}
	command := append(s.worker(name, lock), fmt.Sprint("-permits=", permits), "-work="+work, fmt.Sprint("-asked=", history.Now()))
	job := fixture.WithGrace(2, fixture.Job(s.namespace, name, lock, command...))
	job.Annotations = annotations
	job.Spec.TTLSecondsAfterFinished = &keep
	job.Spec.BackoffLimit = new(int32(0)) // another pod would have the same token, and look like a second holder
	return job
}
