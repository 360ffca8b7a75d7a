package cli

import (
	"context"
	"net"
	"os"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/watches"
	"github.com/distlock-dev/distlock/internal/retry"
)

const (
	// waitPeriod is the time between the polls of an object that the caller is waiting for.
	waitPeriod = 4 * time.Second
	// displayPeriod is that time for a lock that is only displayed.
	displayPeriod = 15 * time.Second
	// crowdPeriod is that time if thousands of callers can be polling.
	crowdPeriod = time.Minute
	// longListTimeout limits a list of any number of objects, as the API server does by default.
	longListTimeout = time.Minute
)

// Follow calls done for the one object that where selects and for each later change, and with nil if the object does not
// exist. It returns when done reports true, Persist gives up, or ctx ends. It polls between its watches, so a version can be
// repeated or left out. It tells the user while it can't read the object.
func (c *Cluster) Follow(ctx context.Context, list client.ObjectList, done func(runtime.Object) bool, where ...client.ListOption) error {
	return c.newFollower(list, waitPeriod, done, where...).run(ctx, Persist)
}

// FollowInCrowd is Follow for many callers, whose frequent polls would be expensive.
func (c *Cluster) FollowInCrowd(ctx context.Context, list client.ObjectList, done func(runtime.Object) bool, where ...client.ListOption) error {
	return c.newFollower(list, crowdPeriod, done, where...).run(ctx, Persist)
}

// FollowInBackground is FollowInCrowd for a caller that does not depend on the result. It prints nothing.
func (c *Cluster) FollowInBackground(ctx context.Context, list client.ObjectList, done func(runtime.Object) bool, where ...client.ListOption) error {
	f := c.newFollower(list, crowdPeriod, done, where...)
	f.notice = nil
	return f.run(ctx, Persist)
}

// FollowAll is Follow for any number of objects.
func (c *Cluster) FollowAll(ctx context.Context, list client.ObjectList, done func(runtime.Object) bool, where ...client.ListOption) error {
	f := c.newFollower(list, watches.LivePeriod, done, where...)
	f.isCollection = true
	f.timeout = longListTimeout
	return f.run(ctx, Persist)
}

// FollowLockToAcquire is Follow for the result of LockToAcquire, and needs only the permission to get the lock. After one
// successful read it outlasts a missing lock and every error, because a restarting API server can deny a request or miss the lock.
func (c *Cluster) FollowLockToAcquire(ctx context.Context, name string, done func(*v1alpha1.DistLock) bool) error {
	wasRead := false
	wasThere := false
	f := c.newFollower(&v1alpha1.DistLockList{}, waitPeriod, func(found runtime.Object) bool {
		wasRead = true
		l, there := found.(*v1alpha1.DistLock)
		if wasThere && !there {
			c.Infof("DistLock %s no longer exists; waiting until it is created again", name)
		}
		wasThere = there
		return there && done(l)
	}, c.NameSelector(name))
	f.read = func(ctx context.Context) ([]runtime.Object, string, error) {
		l, err := c.lockToAcquireInTime(ctx, name)
		if wasRead && ExitCode(err) == ExitNoLock { // a response, and so no outage
			return []runtime.Object{nil}, "", nil
		}
		return []runtime.Object{l}, "", err // the version of an idle lock can be too old for a watch
	}
	if c.isOwnCluster() { // thousands of pods can be waiting
		f.period = crowdPeriod
	}
	return f.run(ctx, func(ctx context.Context, follow func(context.Context) error) error {
		return retrySlowly(ctx, follow, func(err error) bool { return wasRead || IsOutage(err) })
	})
}

// isOwnCluster reports whether this is a pod that connects to its own cluster. It then uses no proxy.
func (c *Cluster) isOwnCluster() bool {
	return c.Config.Host == "https://"+net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
}

// lockToAcquireInTime returns when ctx ends, even if the client's API discovery, which takes no context, hangs.
func (c *Cluster) lockToAcquireInTime(ctx context.Context, name string) (*v1alpha1.DistLock, error) {
	var l *v1alpha1.DistLock
	read := make(chan error, 1)
	go func() {
		var err error
		l, err = c.LockToAcquire(ctx, name)
		read <- err
	}()
	select {
	case err := <-read:
		return l, err
	case <-ctx.Done():
		return nil, c.WhyLate()
	}
}

// FollowLock calls show for a lock and for each change, until ctx ends. It only polls if the user may not watch.
func (c *Cluster) FollowLock(ctx context.Context, name string, show func(*v1alpha1.DistLock)) {
	showFound := func(found runtime.Object) bool {
		if l, there := found.(*v1alpha1.DistLock); there {
			show(l)
		}
		return false
	}
	f := c.newFollower(&v1alpha1.DistLockList{}, displayPeriod, showFound, c.NameSelector(name))
	f.notice = nil // the caller's own wait reports an outage
	_ = RetryUntilResponse(ctx, f.follow)
	_ = wait.PollUntilContextCancel(ctx, displayPeriod, true, func(ctx context.Context) (bool, error) {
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
	// read returns the objects, or a single nil if there are none, and the resource version from which to watch.
	read         func(context.Context) ([]runtime.Object, string, error)
	timeout      time.Duration // of each read
	period       time.Duration // between two polls
	isCollection bool          // whether where can select several objects
	notice       *outageNotice // nil to print nothing
	passed       string        // the resource version of the object that done has received last
}

func (c *Cluster) newFollower(kind client.ObjectList, period time.Duration, done func(runtime.Object) bool, where ...client.ListOption) *follower {
	f := &follower{cluster: c, kind: kind, where: where, done: done, timeout: retry.RequestTimeout, period: period}
	f.notice = &outageNotice{cluster: c}
	f.read = f.list
	return f
}

// run follows the objects, and leaves it to repeat to start again after an error.
func (f *follower) run(ctx context.Context, repeat func(context.Context, func(context.Context) error) error) error {
	defer f.notice.stop()
	err := repeat(ctx, f.follow)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// follow returns nil when done reports true, and an error when a request fails or a watch is interrupted.
func (f *follower) follow(ctx context.Context) error {
	series := watches.Series{Client: f.cluster.WithWatch, Kind: f.kind, Where: f.where, Period: f.period, Read: f.readAndPass, Handle: f.handle}
	if f.isCollection {
		series.ReadVersion = func(ctx context.Context) (version string, err error) {
			err = f.notice.observe(ctx, func() error {
				version, err = series.CurrentVersion(ctx)
				return err
			})
			return version, err
		}
	}
	return series.Run(ctx)
}

// readAndPass implements watches.Series.Read.
func (f *follower) readAndPass(ctx context.Context) (version string, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	var found []runtime.Object
	err = f.notice.observe(ctx, func() error {
		found, version, err = f.read(ctx)
		return err
	})
	if err == nil && slices.ContainsFunc(found, f.pass) {
		return "", watches.ErrDone
	}
	return version, err
}

// handle implements watches.Series.Handle.
func (f *follower) handle(change watch.EventType, object client.Object) error {
	var found runtime.Object
	if change != watch.Deleted {
		found = object
	}
	if f.pass(found) {
		return watches.ErrDone
	}
	return nil
}

// pass calls done, unless a poll has found the same version again.
func (f *follower) pass(found runtime.Object) bool {
	version := versionOf(found)
	if version != "" && version == f.passed {
		return false
	}
	f.passed = version
	return f.done(found)
}

func (f *follower) list(ctx context.Context) ([]runtime.Object, string, error) {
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

// versionOf returns the resource version of an object, or "" for nil.
func versionOf(found runtime.Object) string {
	if object, there := found.(metav1.Object); there {
		return object.GetResourceVersion()
	}
	return ""
}
