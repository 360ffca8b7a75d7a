package main

import (
	"context"
	"fmt"
	"os"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/lock"
)

// The large cluster. Programs and Jobs hold equal numbers of locks, and the remaining Jobs wait.
const (
	scaleLocks = 10000
	scaleHeld  = 1000
	scaleJobs  = 20000
)

// peaks records the controller's peak memory at several cluster sizes.
type peaks struct {
	*testbed
	all  []measure
	last float64 // the previous peak, in bytes
}

// note records the controller's peak memory once it is idle.
func (p *peaks) note(ctx context.Context, name, label string) (float64, error) {
	if err := p.awaitIdle(ctx); err != nil {
		return 0, err
	}
	bytes, err := peakMemory(p.controller.PID())
	p.all = append(p.all, measure{"peak-memory-" + name, "peak memory, " + label, bytes / mib, "MiB"})
	_, _ = fmt.Fprintf(os.Stderr, "bench: peak memory, %s: %.1f MiB\n", label, bytes/mib)
	return bytes, err
}

// noteStart records the peak memory after a restart of the controller.
func (p *peaks) noteStart(ctx context.Context, name, label string, more int) error {
	bytes, err := p.note(ctx, name, "started "+label)
	if more > 0 {
		p.all = append(p.all, measure{"scale-memory-each-" + name, "which is more, for each", (bytes - p.last) / 1024 / float64(more), "KiB"})
	}
	p.last = bytes
	return err
}

// measureScale measures the controller's memory, time to first grant and idle cost on a large cluster.
func measureScale(ctx context.Context, s *testbed) ([]measure, error) {
	p := &peaks{testbed: s}
	if err := p.noteStart(ctx, "none", "on an empty cluster", 0); err != nil {
		return nil, err
	}
	holderGroup, err := newHolderGroup(ctx, s, fewHolders, defaultLease, nil, lock.Sessions(sessionsLock))
	if err != nil {
		return nil, err
	}
	defer holderGroup.stop(ctx)
	if err := holderGroup.holdInSessions(ctx, scaleHeld); err != nil {
		return nil, err
	}
	err = s.createAll(ctx, "locks", scaleLocks-scaleHeld, func(i int) client.Object {
		return &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: numberedLock(i)}}
	})
	if err != nil {
		return nil, err
	}
	if err := s.restartController(ctx); err != nil {
		return nil, err
	}
	if err := p.noteStart(ctx, "locks", fmt.Sprintf("with %d locks", scaleLocks), scaleLocks); err != nil {
		return nil, err
	}
	return measureManyJobs(ctx, p)
}

// measureManyJobs is the second half of measureScale, which adds the Jobs.
func measureManyJobs(ctx context.Context, p *peaks) ([]measure, error) {
	err := p.createAll(ctx, "gated Jobs", scaleJobs, func(i int) client.Object {
		return newJob(p.namespace, fmt.Sprintf("job-%d", i), numberedLock(i%scaleHeld), batchv1.NonIndexedCompletion)
	})
	if err != nil {
		return nil, err
	}
	if err := p.awaitSuspended(ctx); err != nil {
		return nil, err
	}
	if _, err := p.note(ctx, "come", fmt.Sprintf("while %d Jobs came, too", scaleJobs)); err != nil {
		return nil, err
	}
	took, err := p.firstGrantAfterStart(ctx)
	if err != nil {
		return nil, err
	}
	p.all = append(p.all, measure{"scale-first-grant", "from the controller's start to its first grant", took.Seconds(), "s"})
	if err := p.noteStart(ctx, "jobs", fmt.Sprintf("with %d Jobs, too", scaleJobs), scaleJobs); err != nil {
		return nil, err
	}
	idle, err := p.measureIdle(ctx, "largest")
	return append(p.all, idle...), err
}

// firstGrantAfterStart restarts the controller while a free lock has a waiter, and returns the time until the grant.
func (s *testbed) firstGrantAfterStart(ctx context.Context) (time.Duration, error) {
	s.controller.Stop(grace)
	name := numberedLock(scaleLocks - scaleHeld - 1)
	claim := &v1alpha1.LockClaim{ObjectMeta: metav1.ObjectMeta{Namespace: s.namespace, Name: "first"}, Spec: v1alpha1.LockClaimSpec{LockName: name}}
	if err := s.Client().Create(ctx, claim); err != nil {
		return 0, err
	}
	w, err := s.Client().Watch(ctx, &v1alpha1.DistLockList{}, client.InNamespace(s.namespace), client.MatchingFields{metav1.ObjectNameField: name})
	if err != nil {
		return 0, err
	}
	defer w.Stop()
	began := time.Now()
	if err := s.startController(ctx); err != nil {
		return 0, err
	}
	for e := range w.ResultChan() {
		if l, ok := e.Object.(*v1alpha1.DistLock); ok && e.Type != watch.Deleted && len(l.Status.Holders) > 0 {
			return time.Since(began), nil
		}
	}
	return 0, fmt.Errorf("DistLock %s was never granted: %w", name, context.Cause(ctx))
}
