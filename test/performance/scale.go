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

// The large cluster. Programs hold some of the locks, and Jobs hold as many. The other Jobs wait.
const (
	scaleLocks = 10000
	scaleHeld  = 1000
	scaleJobs  = 20000
)

// peaks has the peak of the controller's memory at several sizes of a cluster.
type peaks struct {
	*stage
	all  []measure
	last float64 // after the start before, in bytes
}

// note notes the peak since the controller's start, when it has nothing left to do.
func (p *peaks) note(ctx context.Context, name, label string) (float64, error) {
	if err := p.awaitQuiet(ctx); err != nil {
		return 0, err
	}
	bytes, err := peakMemory(p.controller.PID())
	p.all = append(p.all, measure{"scale-memory-" + name, "peak memory, " + label, bytes / mib, "MiB"})
	_, _ = fmt.Fprintf(os.Stderr, "bench: peak memory, %s: %.1f MiB\n", label, bytes/mib)
	return bytes, err
}

// noteStart does the same after a start of the controller, on a cluster that has more objects than at
// the start before.
func (p *peaks) noteStart(ctx context.Context, name, label string, more int) error {
	bytes, err := p.note(ctx, name, "started "+label)
	if more > 0 {
		p.all = append(p.all, measure{"scale-memory-each-" + name, "which is more, for each", (bytes - p.last) / 1024 / float64(more), "KiB"})
	}
	p.last = bytes
	return err
}

// measureScale returns what the controller needs on a large cluster: memory, the time from its start
// to the first grant, and what it does when nothing happens.
func measureScale(ctx context.Context, s *stage) ([]measure, error) {
	p := &peaks{stage: s}
	if err := p.noteStart(ctx, "none", "on an empty cluster", 0); err != nil {
		return nil, err
	}
	crowd, err := newCrowd(ctx, s, fewHolders, defaultLease, nil, lock.Sessions(sessionsLock))
	if err != nil {
		return nil, err
	}
	defer crowd.stop(ctx)
	if err := crowd.holdInSessions(ctx, scaleHeld); err != nil {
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

// measureManyJobs is the second half of measureScale: Jobs come to the locks.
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

// firstGrantAfterStart starts the controller again while somebody wants a free lock, and returns how
// long it takes until they have it.
func (s *stage) firstGrantAfterStart(ctx context.Context) (time.Duration, error) {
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
