package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	largeCronJobs    = 400
	largeValue       = 240_000 // bytes, twice in each CronJob
	manyAnnotations  = 30_000
	annotatedJobs    = 9 // samples
	tenants          = 200
	waitingPerTenant = 250
	initialWaiters   = 100
)

// measureLargeObjects measures what large workloads without a lock cost the controller and the API server.
func measureLargeObjects(ctx context.Context, s *testbed) error {
	err := s.createAll(ctx, "large CronJobs", largeCronJobs, func(i int) client.Object {
		cron := &batchv1.CronJob{
			ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: fmt.Sprint("large-", i), Annotations: map[string]string{"example.com/applied": strings.Repeat("x", largeValue)}},
			Spec:       batchv1.CronJobSpec{Schedule: "0 0 1 1 *", Suspend: new(true)},
		}
		cron.Spec.JobTemplate.Spec = newJob("", "", "").Spec
		cron.Spec.JobTemplate.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "SCRIPT", Value: strings.Repeat("x", largeValue)}}
		return cron
	})
	if err != nil {
		return err
	}
	if err := s.recordStages(ctx, stage{name: "large"}); err != nil {
		return err
	}
	s.controller.Stop(grace)
	if err := errors.Join(s.annotatedJob("annotations-cpu").times(ctx, annotatedJobs), s.uninstall(ctx)); err != nil {
		return err
	}
	return s.annotatedJob("annotations-cpu-bare").times(ctx, annotatedJobs)
}

// annotatedJob returns a sampler for the API server's CPU time to admit a Job with many annotations.
func (s *testbed) annotatedJob(name string) sampler {
	job := newJob(s.namespace, "annotated", "")
	job.Annotations = map[string]string{}
	for i := range int64(manyAnnotations) {
		job.Annotations[strconv.FormatInt(i, 36)] = ""
	}
	return func(ctx context.Context) error {
		used, err := s.serverCPUDuring(func() error { return s.Client().Create(ctx, job.DeepCopy(), client.DryRunAll) })
		if err == nil {
			s.record(name, ms(used))
		}
		return err
	}
}

// measureNamespaces compares a Job handover on an otherwise empty cluster with one next to many tenants' queues.
func measureNamespaces(ctx context.Context, s *testbed) error {
	q, err := newJobQueue(ctx, s, s.namespace)
	if err != nil {
		return err
	}
	if err := q.sampleHandovers(ctx, "one-namespace", initialWaiters); err != nil {
		return err
	}
	if err := sampler(s.addTenant).times(ctx, tenants-1); err != nil {
		return err
	}
	return s.recordStages(ctx,
		stage{"namespaces", func() error { return q.sampleHandovers(ctx, "namespaces", waitingPerTenant) }},
		stage{name: "namespaces-restart"},
	)
}

// addTenant creates a namespace whose Jobs wait for a lock that a claim holds.
func (s *testbed) addTenant(ctx context.Context) error {
	namespace, err := s.newNamespace(ctx)
	if err != nil {
		return err
	}
	claim := newClaim(namespace, lockName)
	claim.Spec.AheadSeconds = new(int32(60))
	if err := s.create(ctx, claim); err != nil {
		return err
	}
	return s.createAll(ctx, "Jobs in "+namespace, waitingPerTenant, func(i int) client.Object { return newJob(namespace, fmt.Sprint("job-", i), lockName) })
}
