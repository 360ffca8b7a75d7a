package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// waitTimeout limits every wait. It does not affect the results.
const waitTimeout = 2 * time.Minute

// version is one stored version of an object, and the time when its event arrived here.
type version struct {
	object  client.Object
	deleted bool
	at      time.Time
}

// versions records a namespace's DistLock, Job and pod versions in arrival order, since the last call of forget.
type versions struct {
	mu   sync.Mutex
	all  []version
	err  error
	more chan struct{} // closed when a version arrives
}

// watchVersions watches until ctx ends.
func watchVersions(ctx context.Context, c client.WithWatch, namespace string) (*versions, error) {
	v := &versions{more: make(chan struct{})}
	for _, list := range []client.ObjectList{&v1alpha1.DistLockList{}, &batchv1.JobList{}, &corev1.PodList{}} {
		if err := c.List(ctx, list, client.InNamespace(namespace)); err != nil {
			return nil, err
		}
		w, err := watchtools.NewRetryWatcherWithContext(ctx, list.GetResourceVersion(), &cache.ListWatch{
			WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
				return c.Watch(ctx, list.DeepCopyObject().(client.ObjectList), &client.ListOptions{Namespace: namespace, Raw: &o})
			},
		})
		if err != nil {
			return nil, fmt.Errorf("watching %T: %w", list, err)
		}
		go func() {
			for e := range w.ResultChan() {
				v.arrived(e, time.Now())
			}
		}()
	}
	return v, nil
}

func (v *versions) arrived(e watch.Event, at time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch o, ok := e.Object.(client.Object); {
	case !ok:
		v.err = fmt.Errorf("watch: %s %v", e.Type, e.Object)
	case e.Type == watch.Bookmark:
		return
	default:
		v.all = append(v.all, version{object: o, deleted: e.Type == watch.Deleted, at: at})
	}
	close(v.more)
	v.more = make(chan struct{})
}

// first waits for the first matching version, and returns it.
func (v *versions) first(ctx context.Context, what string, match func(version) bool) (version, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, waitTimeout, fmt.Errorf("nothing for %s", waitTimeout))
	defer cancel()
	for looked := 0; ; {
		v.mu.Lock()
		all, err, more := v.all, v.err, v.more
		v.mu.Unlock()
		for ; looked < len(all); looked++ {
			if match(all[looked]) {
				return all[looked], nil
			}
		}
		if err != nil {
			return version{}, fmt.Errorf("waiting for %s: %w", what, err)
		}
		select {
		case <-more:
		case <-ctx.Done():
			return version{}, fmt.Errorf("waiting for %s: %w", what, context.Cause(ctx))
		}
	}
}

// forget discards the received versions. There must be no waiter.
func (v *versions) forget() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.all = nil
}

// lockVersion matches a stored version of the lock lockName.
func lockVersion(match func(*v1alpha1.DistLock) bool) func(version) bool {
	return func(v version) bool {
		l, ok := v.object.(*v1alpha1.DistLock)
		return ok && !v.deleted && l.Name == lockName && match(l)
	}
}

// jobVersion matches a stored version of a Job.
func jobVersion(j *batchv1.Job, match func(*batchv1.Job) bool) func(version) bool {
	return func(v version) bool {
		now, ok := v.object.(*batchv1.Job)
		return ok && !v.deleted && now.UID == j.UID && match(now)
	}
}

// deletion matches an object's deletion event.
func deletion(o client.Object) func(version) bool {
	return func(v version) bool { return v.deleted && v.object.GetUID() == o.GetUID() }
}
