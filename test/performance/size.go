package main

import (
	"context"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// In this cluster, each lock has one running Job with a pod, and the other Jobs wait.
const (
	sizeLocks     = 1000
	sizeJobs      = 5000
	unrelatedJobs = 20000
	unrelatedPods = 20000
)

// measureSize measures the controller's peak memory while objects arrive and after a restart, with and without
// unrelated objects. It also measures its idle cost.
func measureSize(ctx context.Context, s *testbed) ([]measure, error) {
	p := &peaks{testbed: s}
	for _, stage := range []struct {
		name, label string
		reach       func(context.Context) error
	}{
		{"own", fmt.Sprintf("while %d locks and %d Jobs arrive", sizeLocks, sizeJobs), func(ctx context.Context) error { return s.createGated(ctx, sizeLocks, sizeJobs) }},
		{"own-restart", "after a restart with them", s.restartController},
		{"foreign", fmt.Sprintf("while %d unrelated Jobs and %d pods arrive", unrelatedJobs, unrelatedPods), s.createUnrelated},
		{"foreign-restart", "after a restart with all of them", s.restartController},
	} {
		if err := stage.reach(ctx); err != nil {
			return nil, err
		}
		if _, err := p.note(ctx, stage.name, stage.label); err != nil {
			return nil, err
		}
	}
	idle, err := s.measureIdle(ctx, "large")
	return append(p.all, idle...), err
}

// createGated creates locks and Jobs. It returns when the first Job of each lock has been
// resumed, and the others are suspended.
func (s *testbed) createGated(ctx context.Context, locks, jobs int) error {
	err := s.createAll(ctx, "locks", locks, func(i int) client.Object {
		return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: numberedLock(i)}}
	})
	if err != nil {
		return err
	}
	err = s.createAll(ctx, "gated Jobs", jobs, func(i int) client.Object {
		return newJob(s.namespace, fmt.Sprintf("job-%d", i), numberedLock(i%locks), batchv1.NonIndexedCompletion)
	})
	if err != nil {
		return err
	}
	return s.awaitSuspended(ctx)
}

func numberedLock(i int) string { return fmt.Sprintf("lock-%d", i) }

func (s *testbed) createUnrelated(ctx context.Context) error {
	namespace, err := s.newNamespace(ctx, "foreign")
	if err != nil {
		return err
	}
	if err := s.createAll(ctx, "foreign Jobs", unrelatedJobs, func(i int) client.Object { return jobWithoutLock(namespace, i) }); err != nil {
		return err
	}
	return s.createAll(ctx, "foreign pods", unrelatedPods, func(i int) client.Object { return podWithoutLock(namespace, i) })
}
