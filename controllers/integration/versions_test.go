package integration_test

import (
	"context"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// reconcileAndGet triggers a reconcile with a temporary claim, and returns the lock afterwards.
func reconcileAndGet(t *testing.T, ns, lock string) *v1alpha1.DistLock {
	t.Helper()
	c := &v1alpha1.LockClaim{Spec: v1alpha1.LockClaimSpec{LockName: lock}}
	c.Namespace, c.GenerateName = ns, "look-"
	fixture.Must(t, admin.Create(t.Context(), c))
	fixture.Await(t, admin, c, "answered", func(c *v1alpha1.LockClaim) bool { return len(c.Status.Conditions) > 0 })
	seen := getLock(t, ns, lock)
	fixture.Must(t, admin.Delete(t.Context(), c))
	return seen
}

// reconcileAfreshAndGet is reconcileAndGet for a reconcile that reads everything after the call. The first claim can be
// answered by a reconcile that is already in progress, and whose attempts share what they have read.
func reconcileAfreshAndGet(t *testing.T, ns, lock string) *v1alpha1.DistLock {
	t.Helper()
	reconcileAndGet(t, ns, lock)
	return reconcileAndGet(t, ns, lock)
}

func getLock(t *testing.T, ns, name string) *v1alpha1.DistLock {
	t.Helper()
	l := &v1alpha1.DistLock{}
	fixture.Must(t, admin.Get(t.Context(), client.ObjectKey{Namespace: ns, Name: name}, l))
	return l
}

// versions returns the stored versions of an object after the given one, up to the first
// for which last is true.
func versions[T client.Object](t *testing.T, o T, list client.ObjectList, last func(T) bool) []T {
	t.Helper()
	var all []T
	eventsSince(t, o, list, func(e watch.Event) bool {
		now, ok := e.Object.(T)
		if !ok {
			t.Fatalf("watching %s: %v", o.GetName(), e.Object)
		}
		all = append(all, now)
		return last(now)
	}, client.MatchingFields{"metadata.name": o.GetName()})
	return all
}

// lockVersions is like versions for a lock.
func lockVersions(t *testing.T, l *v1alpha1.DistLock, last func(*v1alpha1.DistLock) bool) []*v1alpha1.DistLock {
	t.Helper()
	return versions(t, l, &v1alpha1.DistLockList{}, last)
}

// firstLockVersion returns the first matching version of a lock after the given one, which may no longer be current.
func firstLockVersion(t *testing.T, l *v1alpha1.DistLock, wanted func(*v1alpha1.DistLock) bool) *v1alpha1.DistLock {
	t.Helper()
	all := lockVersions(t, l, wanted)
	return all[len(all)-1]
}

// eventsSince replays what has happened in a namespace since the given version of an
// object, until last returns true.
func eventsSince(t *testing.T, o client.Object, list client.ObjectList, last func(watch.Event) bool, narrow ...client.ListOption) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), fixture.Timeout)
	defer cancel()
	since := &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: o.GetResourceVersion()}}
	w, err := admin.Watch(ctx, list, append(narrow, since, client.InNamespace(o.GetNamespace()))...)
	fixture.Must(t, err)
	defer w.Stop()
	for e := range w.ResultChan() {
		if last(e) {
			return
		}
	}
	t.Fatalf("%T since version %s of %s: the expected version was never stored", list, o.GetResourceVersion(), o.GetName())
}
