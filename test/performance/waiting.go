package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// fewWaiting and manyWaiting are the queue lengths that are compared.
const (
	fewWaiting  = 50
	manyWaiting = 5000
)

// jobBacklog is a lock with a constant number of waiting Jobs. If shape is set, it adapts each Job to another queueing
// system instead.
type jobBacklog struct {
	*scenario
	holder           *batchv1.Job
	pod              *corev1.Pod
	created, waiting int
	shape            func(*batchv1.Job)
}

// measureWaiting measures n handovers at increasing queue lengths.
func measureWaiting(ctx context.Context, s *testbed, n int) ([]figure, []measure, growth, error) {
	g := growth{"jobs", "Jobs waiting", "handover", "last pod's end to next Job", nil}
	p, err := newScenario(ctx, s, s.namespace)
	if err != nil {
		return nil, nil, g, err
	}
	l := &jobBacklog{scenario: p}
	with := map[int]samples{}
	for _, waiting := range []int{1, fewWaiting, 500, manyWaiting} {
		n := n
		if waiting != fewWaiting && waiting != manyWaiting { // no bound uses these
			n = min(n, 20)
		}
		cost, err := l.handOvers(ctx, waiting, n)
		if err != nil {
			return nil, nil, g, err
		}
		with[waiting], g.steps = l.samples, append(g.steps, cost)
	}
	few, many := with[fewWaiting], with[manyWaiting]
	ratio := func(of func(samples) []time.Duration) float64 {
		return float64(median(of(many))) / float64(median(of(few)))
	}
	measures := []measure{
		{"floor-many-to-few", fmt.Sprintf("Lease update, %d waiting to %d", manyWaiting, fewWaiting), ratio(func(s samples) []time.Duration { return s.leaseUpdate }), "times"},
		{"next-from-complete-many-to-few", fmt.Sprintf("next Job from Complete, %d waiting to %d", manyWaiting, fewWaiting), ratio(func(s samples) []time.Duration { return s.nextFromComplete }), "times"},
		{"next-from-pod-many-to-few", fmt.Sprintf("next Job from the pod, %d waiting to %d", manyWaiting, fewWaiting), ratio(func(s samples) []time.Duration { return s.nextFromPod }), "times"},
	}
	return slices.Concat(few.figuresWith(fewWaiting), many.figuresWith(manyWaiting)), measures, g, nil
}

// handOvers measures n handovers at a constant queue length.
func (l *jobBacklog) handOvers(ctx context.Context, waiting, n int) (cost step, err error) {
	if err := errors.Join(l.fill(ctx, waiting), l.awaitIdle(ctx)); err != nil {
		return cost, err
	}
	var m meter
	for i := range warmUp + n {
		if i == warmUp {
			if m, err = l.newMeter(); err != nil {
				return cost, err
			}
			l.samples = samples{}
		}
		if err := errors.Join(l.sampleReference(ctx), l.handOver(ctx)); err != nil {
			return cost, fmt.Errorf("handover %d with %d waiting: %w", i, waiting, err)
		}
		if done := i + 1 - warmUp; done > 0 && done%20 == 0 {
			_, _ = fmt.Fprintf(os.Stderr, "bench: %d of %d handovers with %d waiting\n", done, n, waiting)
		}
	}
	return m.read(waiting, float64(n), l.samples.nextFromPod)
}

// fill creates Jobs until the queue has the given length.
func (l *jobBacklog) fill(ctx context.Context, waiting int) error {
	if l.holder == nil {
		l.holder = l.next()
		if err := l.Client().Create(ctx, l.holder); err != nil {
			return err
		}
		var err error
		if l.pod, err = l.runPod(ctx, l.holder); err != nil {
			return err
		}
	}
	more := make([]*batchv1.Job, waiting-l.waiting)
	for i := range more {
		more[i] = l.next()
	}
	if err := l.createAll(ctx, "Jobs that wait", len(more), func(i int) client.Object { return more[i] }); err != nil {
		return err
	}
	l.waiting = waiting
	return l.awaitSuspended(ctx)
}

// next returns the next Job to create.
func (l *jobBacklog) next() *batchv1.Job {
	l.created++
	j := newJob(l.namespace, fmt.Sprintf("job-%d", l.created), lockName, batchv1.NonIndexedCompletion)
	if l.shape != nil {
		l.shape(j)
	}
	return j
}

// handOver ends the holder, and returns once the next Job's pod runs and the queue is refilled. Without a queue, it
// creates the next Job itself.
func (l *jobBacklog) handOver(ctx context.Context) error {
	if _, err := l.versions.first(ctx, "the Job controller to have seen the pod run", jobVersion(l.holder, isReady)); err != nil {
		return err
	}
	l.versions.forget()
	if err := l.setSucceeded(ctx, l.pod); err != nil {
		return err
	}
	ended := time.Now()
	complete, err := l.versions.first(ctx, "a Job to be Complete", jobVersion(l.holder, isComplete))
	if err == nil && l.waiting == 0 {
		err = l.Client().Create(ctx, l.next())
	}
	if err != nil {
		return err
	}
	resumed, err := l.versions.first(ctx, "the next Job to be resumed", func(v version) bool {
		j, ok := v.object.(*batchv1.Job)
		return ok && !v.deleted && j.UID != l.holder.UID && isResumed(j) && !isComplete(j)
	})
	if err != nil {
		return err
	}
	l.samples = l.samples.and(samples{nextFromComplete: []time.Duration{resumed.at.Sub(complete.at)}, nextFromPod: []time.Duration{resumed.at.Sub(ended)}})
	if err := l.Client().Delete(ctx, l.holder, client.PropagationPolicy(metav1.DeletePropagationBackground)); err != nil {
		return err
	}
	l.holder = resumed.object.(*batchv1.Job)
	if l.pod, err = l.runPod(ctx, l.holder); err != nil || l.waiting == 0 {
		return err
	}
	return l.Client().Create(ctx, l.next())
}
