package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

const (
	// lockName is the name of the lock in a namespace that has only one.
	lockName = "lock"
	// creators is the concurrency of object creation.
	creators = 16
)

// createAll creates the objects number 0 to n-1 as fast as it can. It calls object sequentially.
func (s *testbed) createAll(ctx context.Context, n int, object func(int) client.Object) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(creators)
	for i := 0; i < n && groupCtx.Err() == nil; i++ {
		o := object(i)
		group.Go(func() error { return s.Client().Create(groupCtx, o) })
	}
	return cmp.Or(group.Wait(), ctx.Err())
}

// awaitSuspended waits until the Job controller has acknowledged all suspended Jobs.
func (s *testbed) awaitSuspended(ctx context.Context) error {
	return fixture.Poll(ctx, func(ctx context.Context) (bool, error) {
		var jobs batchv1.JobList
		err := s.Client().List(ctx, &jobs, client.InNamespace(s.namespace))
		return !slices.ContainsFunc(jobs.Items, func(j batchv1.Job) bool { return fixture.Suspended(&j) && !isAcknowledged(&j) }), err
	})
}

func isAcknowledged(j *batchv1.Job) bool { return fixture.HasCondition(j, batchv1.JobSuspended) }

// newNamespace creates a namespace with the lock lockName.
func (s *testbed) newNamespace(ctx context.Context) (string, error) {
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "bench-"}}
	if err := s.Client().Create(ctx, ns); err != nil {
		return "", err
	}
	return ns.Name, s.Client().Create(ctx, newLock(ns.Name, lockName))
}

func numberedLock(i int) string { return fmt.Sprint("lock-", i) }

func newLock(namespace, name string) *v1alpha1.DistLock {
	return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
}

// newJob returns a Job with one completion. It requests no lock if lock is empty.
func newJob(namespace, name, lock string) *batchv1.Job {
	j := fixture.Job(namespace, name, lock)
	j.Spec.Completions = new(int32(1))
	return j
}
