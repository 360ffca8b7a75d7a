package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

const (
	largeCronJobs    = 400
	largeValue       = 240_000 // bytes, twice in each CronJob
	manyAnnotations  = 30_000
	tenantNamespaces = 200
	waitingPerTenant = 250
	initialWaiters   = 100
)

// measureLargeObjects returns what large workloads without a lock cost the controller and the API server.
func measureLargeObjects(ctx context.Context, s *testbed) ([]measure, error) {
	err := s.createAll(ctx, "large CronJobs", largeCronJobs, func(i int) client.Object {
		cron := &batchv1.CronJob{
			ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: fmt.Sprint("large-", i), Annotations: map[string]string{"example.com/applied": strings.Repeat("x", largeValue)}},
			Spec:       batchv1.CronJobSpec{Schedule: "0 0 1 1 *", Suspend: new(true)},
		}
		cron.Spec.JobTemplate.Spec = newJob("", "", "", batchv1.NonIndexedCompletion).Spec
		cron.Spec.JobTemplate.Spec.Template.Spec.Containers[0].Env = []corev1.EnvVar{{Name: "SCRIPT", Value: strings.Repeat("x", largeValue)}}
		return cron
	})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(s.restartController(ctx), s.awaitController(ctx), s.awaitIdle(ctx)); err != nil {
		return nil, err
	}
	memory, err := peakMemory(s.controller.PID())
	if err != nil {
		return nil, err
	}
	s.controller.Stop(grace)
	with, err := s.cpuOfManyAnnotations(ctx)
	if err := errors.Join(err, s.removePolicies(ctx)); err != nil {
		return nil, err
	}
	without, err := s.cpuOfManyAnnotations(ctx)
	return []measure{
		{"large-cronjobs-memory", fmt.Sprintf("Peak memory with %d unrelated CronJobs of %d kB", largeCronJobs, 2*largeValue/1000), memory / mib, "MiB"},
		{"many-annotations", fmt.Sprintf("API server CPU time for an unrelated Job with %d annotations", manyAnnotations), ms(with), "ms"},
		{"many-annotations-to-bare", "The same, relative to a cluster without DistLock", float64(with) / float64(without), "times"},
	}, err
}

// awaitController waits until the controller responds to a claim, which follows its first scan.
func (s *testbed) awaitController(ctx context.Context) error {
	claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, GenerateName: "ready-"}, Spec: v1alpha1.LockClaimSpec{LockName: "missing"}}
	if err := s.Client().Create(ctx, claim); err != nil {
		return err
	}
	err := wait.PollUntilContextTimeout(ctx, time.Second, idleTimeout, false, func(ctx context.Context) (bool, error) {
		err := s.Client().Get(ctx, client.ObjectKeyFromObject(claim), claim)
		return len(claim.Status.Conditions) > 0, err
	})
	return errors.Join(err, s.Client().Delete(ctx, claim))
}

// cpuOfManyAnnotations returns the API server's median CPU time for creating the Job.
func (s *testbed) cpuOfManyAnnotations(ctx context.Context) (time.Duration, error) {
	job := newJob(s.namespace, "annotated", "", batchv1.NonIndexedCompletion)
	job.Annotations = map[string]string{}
	for i := range int64(manyAnnotations) {
		job.Annotations[strconv.FormatInt(i, 36)] = ""
	}
	used := make([]time.Duration, 9)
	for i := range used {
		before, beforeErr := cpuTime(s.APIServer.PID())
		err := s.Client().Create(ctx, job.DeepCopy(), client.DryRunAll)
		after, afterErr := cpuTime(s.APIServer.PID())
		if err := errors.Join(beforeErr, err, afterErr); err != nil {
			return 0, err
		}
		used[i] = after - before
	}
	return median(used), nil
}

// measureNamespaces compares a Job handover on an otherwise empty cluster with one next to many tenants' queues.
func measureNamespaces(ctx context.Context, s *testbed, n int) ([]measure, error) {
	p, err := newScenario(ctx, s, s.namespace)
	if err != nil {
		return nil, err
	}
	l := &jobBacklog{scenario: p}
	if _, err := l.handOvers(ctx, initialWaiters, n); err != nil {
		return nil, err
	}
	few := median(l.samples.nextFromComplete)
	for range tenantNamespaces - 1 {
		if err := s.addTenant(ctx); err != nil {
			return nil, err
		}
	}
	cost, err := l.handOvers(ctx, waitingPerTenant, n)
	if err != nil {
		return nil, err
	}
	many, size := median(l.samples.nextFromComplete), fmt.Sprintf("%d waiting Jobs in %d namespaces", tenantNamespaces*waitingPerTenant, tenantNamespaces)
	if err := errors.Join(s.restartController(ctx), s.awaitController(ctx), s.awaitIdle(ctx)); err != nil {
		return nil, err
	}
	restarted, err := peakMemory(s.controller.PID())
	return []measure{
		{"namespaces-memory", "Peak memory while " + size + " arrive", cost.Memory, "MiB"},
		{"namespaces-memory-restart", "Peak memory after a restart with them", restarted / mib, "MiB"},
		{"namespaces-handover", "Job handover with them, from the Complete condition", ms(many), "ms"},
		{"namespaces-handover-to-few", fmt.Sprintf("The same, relative to %d waiting Jobs", initialWaiters), float64(many) / float64(few), "times"},
	}, err
}

// addTenant creates a namespace whose Jobs wait for a lock that a claim holds.
func (s *testbed) addTenant(ctx context.Context) error {
	namespace, err := s.newNamespace(ctx, "tenant")
	if err != nil {
		return err
	}
	name := metav1.ObjectMeta{Namespace: namespace, Name: lockName}
	if err := errors.Join(s.Client().Create(ctx, &v1alpha1.DistLock{ObjectMeta: name}),
		s.Client().Create(ctx, &v1alpha1.LockClaim{ObjectMeta: name, Spec: v1alpha1.LockClaimSpec{LockName: lockName, AheadSeconds: new(int32(60))}})); err != nil {
		return err
	}
	return s.createAll(ctx, "Jobs in "+namespace, waitingPerTenant, func(i int) client.Object {
		return newJob(namespace, fmt.Sprint("job-", i), lockName, batchv1.NonIndexedCompletion)
	})
}
