package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/internal/testing/faults"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/test/ecosystem/kueue"
)

// batch is a set of Jobs that are submitted together, and of which a limited number may run at a time.
type batch struct {
	permits int32
	jobs    int
	work    time.Duration // the mean; a Job takes from half to one and a half times that
}

var batches = []batch{
	{permits: 10, jobs: 60, work: 4 * time.Second},
	{permits: 100, jobs: 300, work: 15 * time.Second},
	{permits: 250, jobs: 500, work: 50 * time.Second},
}

const (
	// submitters is how many Jobs are created at a time, and how many the floor resumes at a time.
	submitters = 4
	// batchTail is how long the API server's CPU time still counts after the last Job, for the last release.
	batchTail = 3 * time.Second
)

// batchCost is the result of one batch.
type batchCost struct{ took, cpuPerJob time.Duration }

// measureBatch compares DistLock and Kueue with the floor, which resumes one suspended Job whenever another completes.
// They run one after the other, because each can occupy a whole CPU. The floor shares DistLock's control plane.
func measureBatch(ctx context.Context, s *testbed) error {
	if _, err := s.startReplica(ctx); err != nil {
		return err
	}
	withKueue, err := s.withoutDistLock(ctx)
	if err != nil {
		return err
	}
	if _, err := kueue.Start(ctx, withKueue.Env, withKueue.Dir(), "", os.Stderr); err != nil { // it ends with ctx
		return err
	}
	if err := s.awaitIdle(ctx); err != nil {
		return err
	}
	queues := []struct {
		label string
		on    *testbed
		run   func(batch, context.Context, *testbed) (batchCost, error)
	}{
		{label: "Floor", on: s, run: batch.runWithScript},
		{label: "DistLock", on: s, run: batch.runWithLock},
		{label: "Kueue", on: withKueue, run: batch.runWithKueue},
	}
	for _, b := range batches {
		var floor batchCost
		for i, q := range queues {
			row := fmt.Sprintf("%s, %d permits", q.label, b.permits)
			if q.on.namespace, err = q.on.newNamespace(ctx); err != nil {
				return err
			}
			cost, err := q.run(b, ctx, q.on)
			if err != nil {
				return fmt.Errorf("%s: %w", row, err)
			}
			if i == 0 {
				floor = cost
			}
			s.record(row, "API server CPU per Job, ms", ms(cost.cpuPerJob))
			s.record(row, "Relative CPU", ms(cost.cpuPerJob)/ms(floor.cpuPerJob))
			s.record(row, "Duration, s", cost.took.Seconds())
			s.record(row, "Relative duration", ms(cost.took)/ms(floor.took))
		}
	}
	return nil
}

func (b batch) runWithScript(ctx context.Context, s *testbed) (batchCost, error) {
	jobs := b.newJobs(s.namespace, "")
	for _, j := range jobs {
		j.Spec.Suspend = new(true)
	}
	resume := client.RawPatch(types.MergePatchType, []byte(`{"spec": {"suspend": false}}`))
	return b.run(ctx, s, jobs, func(j *batchv1.Job) error { return s.Client().Patch(ctx, j, resume) })
}

func (b batch) runWithLock(ctx context.Context, s *testbed) (batchCost, error) {
	semaphore := newLock(s.namespace, "semaphore")
	semaphore.Spec.Capacity = &b.permits
	if err := s.Client().Create(ctx, semaphore); err != nil {
		return batchCost{}, err
	}
	return b.run(ctx, s, b.newJobs(s.namespace, semaphore.Name), nil)
}

// runWithKueue uses StrictFIFO, which has the order of a DistLock and is the cheaper strategy for a long queue.
func (b batch) runWithKueue(ctx context.Context, s *testbed) (batchCost, error) {
	if err := kueue.CreateQueue(ctx, s.Env, s.namespace, lockName, "StrictFIFO", b.permits); err != nil {
		return batchCost{}, err
	}
	return b.run(ctx, s, b.newJobs(s.namespace, ""), nil)
}

// newJobs returns the Jobs of the batch, with the same durations in each call.
func (b batch) newJobs(namespace, lock string) []*batchv1.Job {
	random := faults.NewRand(1, 0)
	jobs := make([]*batchv1.Job, b.jobs)
	for i := range jobs {
		work := b.work/2 + random.Duration(b.work)
		jobs[i] = newQueuedJob(namespace, fmt.Sprintf("job-%04d", i), lock)
		jobs[i].Spec.Template.Spec.Containers[0].Command = []string{"sleep", fmt.Sprintf("%.2f", work.Seconds())}
	}
	return jobs
}

// run submits the Jobs and waits until all are Complete. Unless resume is nil, it is called when a Job's turn has come.
func (b batch) run(ctx context.Context, s *testbed, jobs []*batchv1.Job, resume func(*batchv1.Job) error) (batchCost, error) {
	ctx, cancel := context.WithTimeout(ctx, fixture.Timeout)
	defer cancel()
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(1 + submitters)
	changes, err := s.watch(groupCtx, &batchv1.JobList{})
	if err != nil {
		return batchCost{}, err
	}
	before, beforeErr := cpuTime(s.APIServer.PID())
	began := time.Now()
	group.Go(func() error { return b.follow(changes, resume) })
	for _, j := range jobs {
		group.Go(func() error { return s.Client().Create(groupCtx, j) })
	}
	err = group.Wait()
	took := time.Since(began)
	faults.Pause(ctx, batchTail)
	after, afterErr := cpuTime(s.APIServer.PID())
	return batchCost{took: took, cpuPerJob: (after - before) / time.Duration(b.jobs)}, errors.Join(err, beforeErr, afterErr)
}

// follow returns when all Jobs are Complete.
func (b batch) follow(changes watch.Interface, resume func(*batchv1.Job) error) error {
	var resumes errgroup.Group
	resumes.SetLimit(submitters)
	var waiting []*batchv1.Job
	resumed := 0
	complete := sets.New[string]()
	for change := range changes.ResultChan() {
		j, isJob := change.Object.(*batchv1.Job)
		switch {
		case !isJob:
			return fmt.Errorf("watching the Jobs: %v", change.Object)
		case fixture.Complete(j):
			complete.Insert(j.Name)
		case change.Type == watch.Added && resume != nil:
			waiting = append(waiting, j)
		}
		if complete.Len() == b.jobs {
			return resumes.Wait()
		}
		for len(waiting) > 0 && resumed-complete.Len() < int(b.permits) {
			next := waiting[0]
			waiting = waiting[1:]
			resumed++
			resumes.Go(func() error { return resume(next) })
		}
	}
	return errors.Join(fmt.Errorf("only %d of %d Jobs completed", complete.Len(), b.jobs), resumes.Wait())
}
