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
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	// queuedJobs is the number of Jobs that queue for one lock. Their pods end immediately.
	queuedJobs = 1000
	// atOnce is the number of Jobs per timed batch.
	atOnce = 100
)

// measureQueued measures the throughput of queued Jobs as the queue shrinks.
func measureQueued(ctx context.Context, s *testbed) ([]measure, error) {
	p, err := newScenario(ctx, s, s.namespace)
	if err != nil {
		return nil, err
	}
	jobs := make([]*batchv1.Job, queuedJobs+1)
	for i := range jobs {
		jobs[i] = newJob(p.namespace, fmt.Sprintf("job-%d", i), lockName, batchv1.NonIndexedCompletion)
	}
	if err := p.Client().Create(ctx, jobs[0]); err != nil {
		return nil, err
	}
	pod, err := p.runPod(ctx, jobs[0])
	if err != nil {
		return nil, err
	}
	if err := p.createAll(ctx, "Jobs that wait", queuedJobs, func(i int) client.Object { return jobs[i+1] }); err != nil {
		return nil, err
	}
	if err := errors.Join(p.awaitSuspended(ctx), p.awaitIdle(ctx)); err != nil {
		return nil, err
	}
	ran := map[types.UID]bool{jobs[0].UID: true}
	var rates []float64
	for began := time.Now(); len(rates) < queuedJobs/atOnce; began = time.Now() {
		for range atOnce {
			if pod, err = p.pass(ctx, pod, ran); err != nil {
				return nil, fmt.Errorf("after %d Jobs: %w", len(rates)*atOnce, err)
			}
		}
		rates = append(rates, atOnce/time.Since(began).Seconds())
		_, _ = fmt.Fprintf(os.Stderr, "bench: %.1f Jobs a second\n", rates[len(rates)-1])
	}
	label := fmt.Sprintf("%d Jobs queued on one lock: ", queuedJobs)
	return []measure{
		{"queued-first", label + "the first hundred, Jobs a second", rates[0], ""},
		{"queued-last", label + "the last hundred, Jobs a second", rates[len(rates)-1], ""},
		{"queued-slowest", label + "the slowest hundred to the fastest", slices.Min(rates) / slices.Max(rates), "times"},
	}, nil
}

// pass ends the holder's pod, and returns the next Job's pod once it runs.
func (p *scenario) pass(ctx context.Context, pod *corev1.Pod, ran map[types.UID]bool) (*corev1.Pod, error) {
	p.versions.forget()
	if err := p.setSucceeded(ctx, pod); err != nil {
		return nil, err
	}
	resumed, err := p.versions.first(ctx, "the next Job to be resumed", func(v version) bool {
		j, ok := v.object.(*batchv1.Job)
		return ok && !v.deleted && isResumed(j) && !ran[j.UID]
	})
	if err != nil {
		return nil, err
	}
	next := resumed.object.(*batchv1.Job)
	ran[next.UID] = true
	return p.runPod(ctx, next)
}
