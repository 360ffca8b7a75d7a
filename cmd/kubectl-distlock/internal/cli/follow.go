package cli

import (
	"context"
	"errors"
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

// displayInterval is how often a lock is polled if it is only displayed.
const displayInterval = 15 * time.Second

// Follow calls done for the one object that where selects and for each later change, and with nil if the object does not
// exist. It returns when done reports true, Persist gives up, or ctx ends. It also polls, and reads the object again when a
// watch ends or lags, so a version can be repeated or left out.
func (c *Cluster) Follow(ctx context.Context, list client.ObjectList, done func(runtime.Object) bool, where ...client.ListOption) error {
	return follower{cluster: c, kind: list, where: where, done: done, polling: new(waitPolling())}.persist(ctx)
}

// FollowWithoutPolling is Follow for any number of objects, or for many callers, whose polls would be expensive.
func (c *Cluster) FollowWithoutPolling(ctx context.Context, list client.ObjectList, done func(runtime.Object) bool, where ...client.ListOption) error {
	return follower{cluster: c, kind: list, where: where, done: done}.persist(ctx)
}

// FollowLock calls show for a lock and for each change, until ctx ends. It only polls if the user may not watch.
func (c *Cluster) FollowLock(ctx context.Context, name string, show func(*v1alpha1.DistLock)) {
	showFound := func(found runtime.Object) bool {
		if l, there := found.(*v1alpha1.DistLock); there {
			show(l)
		}
		return false
	}
	f := follower{
		cluster: c, kind: &v1alpha1.DistLockList{}, where: []client.ListOption{c.NameSelector(name)},
		done: showFound, polling: &wait.Backoff{Duration: displayInterval},
	}
	_ = RetryUntilResponse(ctx, f.follow)
	_ = wait.PollUntilContextCancel(ctx, displayInterval, true, func(ctx context.Context) (bool, error) {
		if l, err := c.Lock(ctx, name); err == nil {
			show(l)
		}
		return false, nil
	})
}

// follower passes the versions of some objects to done.
type follower struct {
	cluster *Cluster
	kind    client.ObjectList
	where   []client.ListOption
	done    func(runtime.Object) bool
	polling *wait.Backoff // nil unless where selects one object
}

func (f follower) persist(ctx context.Context) error {
	err := Persist(ctx, f.follow)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// follow returns nil when done reports true, and an error when a request fails or a watch ends.
func (f follower) follow(ctx context.Context) error {
	for {
		if err := f.listThenWatch(ctx); !errors.Is(err, errWatchLags) {
			return err
		}
	}
}

func (f follower) listThenWatch(ctx context.Context) error {
	found, listVersion, err := f.list(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(found, f.done) {
		return nil
	}
	if f.polling == nil {
		return f.watch(ctx, listVersion, f.done)
	}
	ctx, lag, stop := detectLag(ctx, versionOf(found[0]), *f.polling, f.readVersion)
	defer stop()
	err = f.watch(ctx, listVersion, func(changed runtime.Object) bool {
		lag.Observe(versionOf(changed))
		return f.done(changed)
	})
	if err != nil && errors.Is(context.Cause(ctx), errWatchLags) {
		return errWatchLags
	}
	return err
}

// list returns the objects, or a single nil if there are none, and the resource version of the list.
func (f follower) list(ctx context.Context) ([]runtime.Object, string, error) {
	list := f.kind.DeepCopyObject().(client.ObjectList)
	if err := f.cluster.List(ctx, list, f.where...); err != nil {
		return nil, "", err
	}
	found, err := meta.ExtractList(list)
	if len(found) == 0 {
		found = append(found, nil)
	}
	return found, list.GetResourceVersion(), err
}

func (f follower) readVersion(ctx context.Context) (string, error) {
	found, _, err := f.list(ctx)
	if err != nil {
		return "", err
	}
	return versionOf(found[0]), nil
}

// versionOf returns the resource version of an object, or "" for nil.
func versionOf(found runtime.Object) string {
	if object, there := found.(metav1.Object); there {
		return object.GetResourceVersion()
	}
	return ""
}

func (f follower) watch(ctx context.Context, listVersion string, done func(runtime.Object) bool) error {
	since := &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: listVersion}}
	w, err := f.cluster.Watch(ctx, f.kind.DeepCopyObject().(client.ObjectList), append(slices.Clone(f.where), since)...)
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
