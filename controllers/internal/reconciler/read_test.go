package reconciler

import (
	"context"
	"strconv"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	testingclock "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/scope"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// deletingCluster is a scriptedCluster with a claim, deleted Jobs, and a pod that never terminates.
type deletingCluster struct {
	*scriptedCluster
	claim   *v1alpha1.LockClaim
	watches *Watches
	queue   delayRecorder
}

func newDeletingCluster() *deletingCluster {
	a := &deletingCluster{scriptedCluster: newScriptedCluster(v1alpha1.DistLockSpec{}), queue: delayRecorder{delays: map[string]time.Duration{}}}
	cluster := a.reconciler.cluster
	cluster.Client, cluster.Live = a, a
	a.reconciler = New(Options{Cluster: cluster, Replica: a.reconciler.replica, Scope: &scope.Scope{}, Server: a.reconciler.jobs.server, Pods: &HolderPodWatcher{clock: cluster.Clock}})
	a.watches = &Watches{Cluster: cluster, Replica: a.reconciler.replica, Scope: &scope.Scope{}}
	return a
}

func (a *deletingCluster) Get(ctx context.Context, key client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	switch into := into.(type) {
	case *v1alpha1.LockClaim:
		a.claim.DeepCopyInto(into)
		return nil
	case *corev1.Pod:
		return nil
	case *batchv1.Job:
		if a.jobs[key.Name] == nil {
			return apierrors.NewNotFound(batchv1.Resource("jobs"), key.Name)
		}
	}
	return a.scriptedCluster.Get(ctx, key, into)
}

func (a *deletingCluster) List(_ context.Context, into client.ObjectList, _ ...client.ListOption) error {
	into.(*corev1.PodList).Items = make([]corev1.Pod, 1)
	return nil
}

// update changes a Job and delivers the watch event.
func (a *deletingCluster) update(ctx context.Context, name string, change func(*batchv1.Job)) {
	before, job := a.jobs[name], a.jobs[name].DeepCopy()
	version, _ := strconv.Atoi(job.ResourceVersion)
	job.ResourceVersion, a.jobs[name] = strconv.Itoa(version+10), job
	change(job)
	_, _ = a.watches.Replica.Transform(job)
	a.watches.OnJobs().Update(ctx, event.UpdateEvent{ObjectOld: before, ObjectNew: job}, a.queue)
}

// A client deletes its claim after a release, while the reconcile is still reading the other waiters.
func TestFindings_DeletedClaimIsForgotten(t *testing.T) {
	a := newDeletingCluster()
	a.claim = &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: a.lock.Namespace, Name: "released", UID: "released", CreationTimestamp: metav1.NewTime(a.now.Add(-time.Minute))},
		Spec:       v1alpha1.LockClaimSpec{LockName: a.lock.Name, LeaseDurationSeconds: new(int32(15))},
	}
	_, _ = a.watches.Replica.Transform(a.claim)
	a.lock.Status.LastGranted = protocol.ClaimOwner(a.claim.UID)
	a.watches.Replica.Index.MarkHoldEnded(client.ObjectKeyFromObject(a.lock), a.claim.UID)
	a.arrive("next", time.Second)
	a.onRead["next"] = func() { a.watches.OnClaims().Delete(t.Context(), event.DeleteEvent{Object: a.claim}, a.queue) }
	a.wantGranted(t, "next")
	a.watches.Cluster.Clock.(*testingclock.FakeClock).Step(time.Hour)
	if since := a.watches.Replica.Tracker.SinceEnded(a.claim.UID); since != 0 {
		t.Errorf("the tracker still has the claim %v after its deletion", since)
	}
}

// A Job was confirmed to run without its lock. While the reconcile is still reading the other waiters, another replica
// suspends the Job and a user deletes it. Its terminating pod must keep blocking the lock.
func TestFindings_DeletedJobWithoutLockStillBlocks(t *testing.T) {
	a := newDeletingCluster()
	a.lock.Status.Holders = []v1alpha1.Hold{{Owner: "application", Mode: v1alpha1.Exclusive, FencingToken: 1, LeaseDurationSeconds: new(int32(15))}}
	a.arrive("running", time.Minute)
	suspended := a.jobs["running"].Status.Conditions
	a.update(t.Context(), "running", func(job *batchv1.Job) {
		job.Spec.Suspend, job.Status = new(false), batchv1.JobStatus{StartTime: &metav1.Time{Time: a.now}, Active: 1}
	})
	a.arrive("next", time.Second)
	a.onRead["next"] = func() {
		a.update(t.Context(), "running", func(job *batchv1.Job) {
			job.Spec.Suspend, job.Status.Conditions, job.Status.Active, job.Status.Terminating = new(true), suspended, 0, new(int32(1))
		})
		last := a.jobs["running"]
		delete(a.jobs, "running")
		a.watches.OnJobs().Delete(t.Context(), event.DeleteEvent{Object: last}, a.queue)
	}
	a.wantGranted(t)
	a.lock.Status.Holders, a.lock.ResourceVersion = nil, "101"
	a.wantGranted(t, "running") // its hold lasts until the pod has terminated
}
