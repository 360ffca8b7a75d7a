package main

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"golang.org/x/sync/errgroup"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// creators is the concurrency of object creation.
const creators = 16

// createAll creates the objects number 0 to n-1 as fast as it can.
func (s *testbed) createAll(ctx context.Context, what string, n int, object func(int) client.Object) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(creators)
	for i := 0; i < n && groupCtx.Err() == nil; i++ {
		group.Go(func() error { return s.Client().Create(groupCtx, object(i)) })
	}
	if err := cmp.Or(group.Wait(), ctx.Err()); err != nil {
		return fmt.Errorf("creating %s: %w", what, err)
	}
	_, _ = fmt.Fprintf(os.Stderr, "bench: created %d %s\n", n, what)
	return nil
}

// awaitSuspended waits until the Job controller has acknowledged all suspended Jobs.
func (s *testbed) awaitSuspended(ctx context.Context) error {
	err := wait.PollUntilContextTimeout(ctx, quietFor, idleTimeout, true, func(ctx context.Context) (bool, error) {
		var jobs batchv1.JobList
		if err := s.Client().List(ctx, &jobs, client.InNamespace(s.namespace)); err != nil {
			return false, err
		}
		for i := range jobs.Items {
			if j := &jobs.Items[i]; !isResumed(j) && !hasCondition(j, batchv1.JobSuspended) {
				return false, nil
			}
		}
		return true, nil
	})
	if err != nil {
		return fmt.Errorf("waiting for the Job controller: %w", err)
	}
	return nil
}

// newNamespace creates another namespace.
func (s *testbed) newNamespace(ctx context.Context, prefix string) (string, error) {
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: prefix + "-"}}
	err := s.Client().Create(ctx, ns)
	return ns.Name, err
}

// jobWithoutLock returns a Job without a lock. It sets managedBy, so that it gets no pods.
func jobWithoutLock(namespace string, i int) client.Object {
	j := newJob(namespace, fmt.Sprintf("foreign-%d", i), "", batchv1.NonIndexedCompletion)
	j.Annotations, j.Spec.ManagedBy = nil, new("example.com/nobody")
	return j
}

// podWithoutLock returns an ownerless pod that never runs.
func podWithoutLock(namespace string, i int) client.Object {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: fmt.Sprintf("foreign-%d", i), Labels: map[string]string{"app": "foreign"}},
		Spec: corev1.PodSpec{
			SchedulerName: "nobody",
			Containers:    []corev1.Container{{Name: "main", Image: "example.com/work"}},
		},
	}
}
