package cli

import (
	"context"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	watchtools "k8s.io/client-go/tools/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// pollInterval is how often a lock is polled without permission to watch.
const pollInterval = 15 * time.Second

// Follow calls done for each listed object and each later change, and with nil for a deletion or an empty list. It
// returns when done reports true, Persist gives up, or ctx ends. It relists when a watch ends, so an
// object can be repeated.
func (c *Cluster) Follow(ctx context.Context, list client.ObjectList, done func(runtime.Object) bool, where ...client.ListOption) error {
	err := Persist(ctx, func(ctx context.Context) error {
		return c.listThenWatch(ctx, list.DeepCopyObject().(client.ObjectList), done, where)
	})
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// FollowLock calls show for a lock and for each change, until ctx ends. It polls if the user may not watch.
func (c *Cluster) FollowLock(ctx context.Context, name string, show func(*v1alpha1.DistLock)) {
	showFound := func(found runtime.Object) bool {
		if l, there := found.(*v1alpha1.DistLock); there {
			show(l)
		}
		return false
	}
	_ = RetryUntilResponse(ctx, func(ctx context.Context) error {
		return c.listThenWatch(ctx, &v1alpha1.DistLockList{}, showFound, []client.ListOption{c.NameSelector(name)})
	})
	_ = wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		if l, err := c.Lock(ctx, name); err == nil {
			show(l)
		}
		return false, nil
	})
}

func (c *Cluster) listThenWatch(ctx context.Context, list client.ObjectList, done func(runtime.Object) bool, where []client.ListOption) error {
	if err := c.List(ctx, list, where...); err != nil {
		return err
	}
	found, err := meta.ExtractList(list)
	if err != nil {
		return err
	}
	if len(found) == 0 {
		found = append(found, nil)
	}
	if slices.ContainsFunc(found, done) {
		return nil
	}
	since := &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: list.GetResourceVersion()}}
	w, err := c.Watch(ctx, list, append(where, since)...)
	if err != nil {
		return err
	}
	_, err = watchtools.UntilWithoutRetry(ctx, w, func(e watch.Event) (bool, error) {
		switch e.Type {
		case watch.Error:
			return false, apierrors.FromObject(e.Object)
		case watch.Deleted:
			return done(nil), nil
		default:
			return done(e.Object), nil
		}
	})
	return err
}
