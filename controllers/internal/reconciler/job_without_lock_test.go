package reconciler

import (
	"context"
	"errors"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/testing/fixture"
)

// Once the pods of a Job without a hold have ended, it keeps its position if it can still run under this lock.
// Otherwise it does not take the lock from the next waiter.
func TestRunningWithoutLock_PodsHaveEnded(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*batchv1.Job)
		pods   []corev1.Pod
		want   string
	}{
		"suspended": {change: func(*batchv1.Job) {}, want: "drained"},
		"failing": {want: "next", change: func(job *batchv1.Job) {
			job.Spec.Suspend = new(false)
			job.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobFailureTarget, Status: corev1.ConditionTrue}}
		}},
		"with pods of another lock": {
			change: func(job *batchv1.Job) { job.Annotations[v1alpha1.LockAnnotation] = "orders" }, pods: make([]corev1.Pod, 1), want: "next",
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newJobCluster()
			a.arrive("drained", time.Minute)
			a.arrive("next", time.Second)
			a.reconciler.replica.Index.UpdateJob(a.key, protocol.JobRef("drained", "drained"), protocol.JobRecord.ObservePod)
			c.change(a.jobs["drained"])
			a.pods = c.pods
			a.wantGranted(t, c.want)
		})
	}
}

// Another replica has suspended a Job that was running without its lock, and a user has deleted it. A replica that has
// not reconciled the lock in between must still wait for the Job's terminating pod.
func TestRunningWithoutLock_DeletedWhileDraining(t *testing.T) {
	for name, remove := range map[string]func(*deletingCluster){
		"background": func(a *deletingCluster) {
			last := a.jobs["draining"]
			delete(a.jobs, "draining")
			a.watches.OnJobs().Delete(t.Context(), event.DeleteEvent{Object: last}, a.queue)
		},
		"foreground": func(a *deletingCluster) {
			a.update(t.Context(), "draining", func(job *batchv1.Job) { job.DeletionTimestamp = &metav1.Time{Time: a.now} })
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newDeletingCluster()
			a.arrive("draining", time.Minute)
			a.update(t.Context(), "draining", func(job *batchv1.Job) { job.Status.Terminating = new(int32(1)) })
			a.arrive("next", time.Second)
			remove(a)
			a.wantGranted(t, "draining")
		})
	}
}

// cachedParent is a cache with at most one lock.
type cachedParent struct {
	client.Reader
	lock *v1alpha1.DistLock
}

func (c cachedParent) Get(_ context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	if c.lock == nil {
		return apierrors.NewNotFound(schema.GroupResource{Group: v1alpha1.GroupVersion.Group, Resource: "distlocks"}, key.Name)
	}
	c.lock.DeepCopyInto(into.(*v1alpha1.DistLock))
	return nil
}

// A key that is newer than a Job counts as older only if its own parent is, by at least a second.
func TestLockPredates_Key(t *testing.T) {
	const jobCreated = 1000
	parent := func(uid types.UID, created int64) *v1alpha1.DistLock {
		meta := metav1.ObjectMeta{Name: "orders", UID: uid, ResourceVersion: "1", CreationTimestamp: metav1.Unix(created, 0)}
		return &v1alpha1.DistLock{ObjectMeta: meta, Spec: v1alpha1.DistLockSpec{PerKey: true}}
	}
	key := protocol.LockForKey(parent("owner", 0), "orders.1")
	key.CreationTimestamp = metav1.Unix(jobCreated+1, 0)
	for name, c := range map[string]struct {
		cached *v1alpha1.DistLock
		want   bool
	}{
		"an older parent":       {cached: parent("owner", jobCreated-1), want: true},
		"from the same second":  {cached: parent("owner", jobCreated)},
		"a parent that is gone": {},
		"a replaced parent":     {cached: parent("replaced", jobCreated-1)},
	} {
		s := &queueScan{in: &reader{cache: cachedParent{lock: c.cached}}, lock: lockSnapshot{Key: client.ObjectKeyFromObject(key), Lock: key}}
		if got := s.lockPredates(t.Context(), queue.Entry{Created: jobCreated}); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

// A running Job counts as having no hold only if no grant since the snapshot can explain its run. Other clients' grants don't.
func TestConfirmHasNoHold_LockHasChanged(t *testing.T) {
	const jobToken = 7
	for name, c := range map[string]struct {
		tokenBefore, tokenAfter int64
		change                  func(*jobCluster)
		want                    error
	}{
		"granted to others":        {tokenBefore: jobToken, tokenAfter: 20},
		"token of an earlier lock": {tokenBefore: 2, tokenAfter: jobToken - 1},
		"granted and released":     {tokenBefore: jobToken - 1, tokenAfter: jobToken, want: ErrStale},
		"released, then others":    {tokenBefore: 2, tokenAfter: 20, want: ErrStale},
		"held":                     {tokenBefore: 20, tokenAfter: 20, change: func(a *jobCluster) { a.grant("work") }, want: ErrStale},
		"recreated":                {tokenBefore: 20, tokenAfter: 20, change: func(a *jobCluster) { a.lock.UID = "other" }, want: ErrStale},
		"edited":                   {tokenBefore: 20, tokenAfter: 20, change: func(a *jobCluster) { a.lock.Generation++ }, want: ErrStale},
	} {
		a := newJobCluster()
		a.arrive("work", time.Minute)
		a.resume(a.jobs["work"])
		a.lock.Status.FencingToken = c.tokenBefore
		read := lockSnapshot{Key: a.key, Lock: a.lock.DeepCopy()}
		a.lock.ResourceVersion = "101"
		a.lock.Status.FencingToken = c.tokenAfter
		if c.change != nil {
			c.change(a)
		}
		if err := confirmHasNoHold(t.Context(), a, read, a.jobs["work"]); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

// A holder whose lock is gone has bypassed nothing. A Job that has never held that lock has, and so has any on an existing lock.
func TestCountsAsIntruder_MissingLock(t *testing.T) {
	for name, c := range map[string]struct{ lockIsMissing, wasHolder, want bool }{
		"former holder of a missing lock":   {lockIsMissing: true, wasHolder: true},
		"never a holder of a missing lock":  {lockIsMissing: true, want: true},
		"former holder of an existing lock": {wasHolder: true, want: true},
	} {
		a := newJobCluster()
		job := &batchv1.Job{}
		if c.wasHolder {
			a.resume(job)
		}
		d := &decision{}
		d.State.Missing = c.lockIsMissing
		d.Jobs = map[types.UID]*batchv1.Job{"work": job}
		if got := d.countsAsIntruder("work"); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

// The cache shows a running Job without a hold, which is already gone. Its remaining pod blocks the next waiter.
func TestRunningWithoutLock_DeletionNotYetCached(t *testing.T) {
	cached, live := newJobCluster(), newJobCluster()
	cached.reconciler.cluster.Live = live
	cached.arrive("deleted", time.Minute)
	cached.update(t.Context(), "deleted", cached.resume)
	cached.arrive("next", time.Second)
	live.arrive("next", time.Second)
	live.pods = make([]corev1.Pod, 1)
	cached.wantGranted(t, "deleted")
}

// On a lock with slots, a former holder is requeued. A Job that was resumed without a hold keeps its position.
func TestSuspendStarted_PositionOnLockWithSlots(t *testing.T) {
	for name, wasHolder := range map[string]bool{"former holder": true, "never a holder": false} {
		a := newJobCluster()
		a.arrive("work", time.Minute)
		job := a.jobs["work"]
		a.resume(job)
		if !wasHolder {
			job.Spec.Template.Annotations = map[string]string{v1alpha1.LockAnnotation: a.lock.Name}
		}
		d := &decision{Stored: a.lock}
		d.Key = a.key
		d.Lock = a.lock
		d.State.Spec.Slots = []string{"gpu0"}
		fixture.Must(t, a.reconciler.jobs.suspendStarted(t.Context(), d, job))
		if isRequeued := metav1.HasAnnotation(a.jobs["work"].ObjectMeta, v1alpha1.QueuedAtAnnotation); isRequeued != wasHolder {
			t.Errorf("%s: the Job is requeued: %t, want %t", name, isRequeued, wasHolder)
		}
	}
}
