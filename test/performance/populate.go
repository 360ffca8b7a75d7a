package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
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

func (s *testbed) create(ctx context.Context, o client.Object) error {
	return s.Client().Create(ctx, o)
}

// createAll creates the objects number 0 to n-1 as fast as it can. It calls object sequentially.
func (s *testbed) createAll(ctx context.Context, what string, n int, object func(int) client.Object) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(creators)
	for i := 0; i < n && groupCtx.Err() == nil; i++ {
		o := object(i)
		group.Go(func() error { return s.Client().Create(groupCtx, o) })
	}
	if err := cmp.Or(group.Wait(), ctx.Err()); err != nil {
		return fmt.Errorf("creating %s: %w", what, err)
	}
	progressf("created %d %s", n, what)
	return nil
}

// awaitSuspended waits until the Job controller has acknowledged all suspended Jobs.
func (s *testbed) awaitSuspended(ctx context.Context) error {
	err := wait.PollUntilContextTimeout(ctx, quietFor, idleTimeout, true, func(ctx context.Context) (bool, error) {
		var jobs batchv1.JobList
		err := s.Client().List(ctx, &jobs, client.InNamespace(s.namespace))
		return !slices.ContainsFunc(jobs.Items, func(j batchv1.Job) bool { return !isResumed(&j) && !isSuspended(&j) }), err
	})
	if err != nil {
		return fmt.Errorf("waiting for the Job controller: %w", err)
	}
	return nil
}

// awaitClaims waits until a namespace has n claims.
func (s *testbed) awaitClaims(ctx context.Context, namespace string, n int) error {
	err := wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, waitTimeout, true, func(ctx context.Context) (bool, error) {
		var claims v1alpha1.LockClaimList
		err := s.Client().List(ctx, &claims, client.InNamespace(namespace))
		return len(claims.Items) == n, err
	})
	if err != nil {
		return fmt.Errorf("waiting for %d claims: %w", n, errors.Join(err, context.Cause(ctx)))
	}
	return nil
}

// newNamespace creates a namespace with the lock lockName.
func (s *testbed) newNamespace(ctx context.Context) (string, error) {
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "bench-"}}
	if err := s.create(ctx, ns); err != nil {
		return "", err
	}
	return ns.Name, s.create(ctx, newLock(ns.Name, lockName))
}

// createLocks creates the numbered locks from first up to, but not including, end.
func (s *testbed) createLocks(ctx context.Context, namespace string, first, end int) error {
	return s.createAll(ctx, "locks", end-first, func(i int) client.Object { return newLock(namespace, numberedLock(first+i)) })
}

// createGatedJobs spreads Jobs over the first numbered locks. It returns when each is resumed or known to be suspended.
func (s *testbed) createGatedJobs(ctx context.Context, jobs, locks int) error {
	err := s.createAll(ctx, "gated Jobs", jobs, func(i int) client.Object { return newJob(s.namespace, fmt.Sprint("job-", i), numberedLock(i%locks)) })
	if err != nil {
		return err
	}
	return s.awaitSuspended(ctx)
}

func numberedLock(i int) string { return fmt.Sprint("lock-", i) }

func newLock(namespace, name string) *v1alpha1.DistLock {
	return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}
}

// newParent returns the parent of per-key locks.
func newParent(namespace, name string) *v1alpha1.DistLock {
	l := newLock(namespace, name)
	l.Spec.PerKey = true
	return l
}

// newClaim returns a claim without a lease that is named after its lock.
func newClaim(namespace, lock string) *v1alpha1.LockClaim {
	return &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: lock}, Spec: v1alpha1.LockClaimSpec{LockName: lock}}
}

// newJob returns a Job with one completion. It requests no lock if lock is empty.
func newJob(namespace, name, lock string) *batchv1.Job {
	j := fixture.Job(namespace, name, lock)
	j.Spec.Completions = new(int32(1))
	return j
}

// podWithoutLock returns an ownerless pod that never runs.
func podWithoutLock(namespace, name string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, Labels: map[string]string{"app": "unrelated"}},
		Spec: corev1.PodSpec{
			SchedulerName: "nobody",
			Containers:    []corev1.Container{{Name: "main", Image: "example.com/work"}},
		},
	}
}
