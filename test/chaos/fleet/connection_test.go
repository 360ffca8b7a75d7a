package fleet_test

import (
	"os"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
	"github.com/distlock-dev/distlock/internal/testing/fleet"
)

// The hub's kubeconfig is saved under two names, and locks work with either.
func TestHub_TwoNamesForOneHub(t *testing.T) {
	t.Parallel()
	ns, dir := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{}), t.TempDir()
	fixture.Must(t, east.AddHub("second", east.Hub(fleet.HubName)))
	t.Cleanup(func() { fixture.Must(t, os.Remove(east.Hub("second"))) })
	other := &v1alpha1.DistLock{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "journal"}, Spec: v1alpha1.DistLockSpec{AllowedNamespaces: []string{east.Name}}}
	fixture.Must(t, all.Hub.Client.Create(t.Context(), other.DeepCopy()))
	other.Spec = v1alpha1.DistLockSpec{Hub: &v1alpha1.Hub{Name: "second"}}
	fixture.Must(t, east.Client.Create(t.Context(), other))
	j := newJob(ns, "by-the-second-name", []string{"true"})
	j.Annotations[v1alpha1.LockAnnotation] = other.Name
	fixture.Must(t, east.Client.Create(t.Context(), j))
	untilJob(t, east, ns, j.Name, fixture.Finished)

	jobIn(t, west, ns, "first", work(dir, "first"))
	untilJob(t, west, ns, "first", runs)
	waits := jobIn(t, east, ns, "second", work(dir, "second"))
	claimOf := func(j *batchv1.Job) func(*v1alpha1.LockClaim) bool {
		return func(c *v1alpha1.LockClaim) bool {
			return strings.HasSuffix(c.Name, string(j.UID)) && len(c.Status.Conditions) > 0
		}
	}
	asks := fixture.AwaitAny(t, all.Hub.Client, east.Name, "as expected", claimOf(waits))
	third := jobIn(t, east, ns, "third", work(dir, "third")) // triggers another reconcile
	fixture.AwaitAny(t, all.Hub.Client, east.Name, "as expected", claimOf(third))
	finish(t, dir, "first")
	untilJob(t, east, ns, "second", runs)
	if now := fixture.AwaitAny(t, all.Hub.Client, east.Name, "as expected", claimOf(waits)); now.UID != asks.UID {
		t.Error("its claim was deleted and recreated while it was waiting")
	}
	finish(t, dir, "second")
	untilJob(t, east, ns, "third", runs)
	finish(t, dir, "third")
	awaitCleanup(t, ns)
}

// A capacity that is set in the members but not at the hub must not let all holders run at once.
func TestHub_CapacityOnlyInMember(t *testing.T) {
	t.Parallel()
	ns, dir := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{Capacity: ptr.To[int32](3)}), t.TempDir()
	jobIn(t, east, ns, "first", work(dir, "first"))
	untilJob(t, east, ns, "first", runs)
	jobIn(t, west, ns, "second", work(dir, "second"))
	if l := fixture.AwaitAny(t, all.Hub.Client, ns, "as expected", func(l *v1alpha1.DistLock) bool {
		return len(l.Status.Holders)+len(l.Status.Queue) == 2
	}); len(l.Status.Holders) != 1 {
		t.Errorf("both hold it: %+v", l.Status.Holders)
	}
	finish(t, dir, "first")
	finish(t, dir, "second")
	untilJob(t, west, ns, "second", fixture.Finished)
}

// A try-lock does not skip a free lock before a distant hub has responded.
func TestHub_TryLockWaitsForSlowHub(t *testing.T) {
	// not parallel: it restarts a controller
	ns := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{})
	east.Link.SetLatency(150 * time.Millisecond)
	t.Cleanup(func() { east.Link.SetLatency(0) })
	east.Controller.Kill()
	jobIn(t, east, ns, "skips", []string{"true"}, v1alpha1.IfHeldAnnotation, v1alpha1.SkipIfHeld)
	if j := untilJob(t, east, ns, "skips", fixture.Finished); j.Status.Succeeded == 0 {
		t.Errorf("the lock has no holder: %+v", j.Status.Conditions)
	}
}

// A Job skips its lock only if the hub stays unavailable.
func TestHub_TryLockSkipsAfterLongOutage(t *testing.T) {
	// not parallel: it partitions a cluster
	ns := shared(t, v1alpha1.DistLockSpec{}, v1alpha1.DistLockSpec{})
	t.Cleanup(func() { east.Link.Cut(false) })
	skips := func(name string) {
		jobIn(t, east, ns, name, []string{"true"}, v1alpha1.IfHeldAnnotation, v1alpha1.SkipIfHeld)
	}
	east.Link.Cut(true)
	skips("first")
	fixture.AwaitEvent(t, east.Client, ns, "", "Waiting for DistLock ledger")
	east.Link.Cut(false)
	if j := untilJob(t, east, ns, "first", fixture.Finished); j.Status.Succeeded == 0 {
		t.Errorf("the lock has no holder, although the hub is available again: %+v", j.Status.Conditions)
	}
	east.Link.Cut(true)
	skips("second")
	if j := untilJob(t, east, ns, "second", fixture.Finished); j.Status.Succeeded > 0 {
		t.Error("it ran although the hub did not respond")
	}
}
