package reconciler

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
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
