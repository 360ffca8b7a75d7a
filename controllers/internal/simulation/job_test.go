package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
)

// runJobController models the Job controller and the garbage collector for a single-pod Job. It
// acts on a snapshot, so it can create a pod after the Job was suspended or deleted.
func (r *request) runJobController() {
	c, w := r.cluster, r.cluster.world
	var pod *corev1.Pod
	for {
		if r.lostPod {
			w.sleep(time.Second) // the Job controller batches pod events
		}
		snapshot := latest(c, r.object.(*batchv1.Job))
		if pod != nil {
			pod = latest(c, pod)
		}
		w.sleep(w.upTo(200 * time.Millisecond))
		if snapshot == nil {
			r.terminate(pod)
			if r.scheduled && !r.deleted {
				w.finish(r, v1alpha1.ReasonSuperseded)
			} else {
				w.finish(r, aborted)
			}
			return
		}
		next := clone(snapshot)
		var outcome string
		pod, outcome = r.syncJob(next, pod)
		if _, err := c.update("kube", next, true); err == nil && outcome != "" {
			if outcome == succeeded {
				r.runs[len(r.runs)-1].succeeded = true
			}
			w.finish(r, outcome)
			return
		}
		w.await(&c.changed, func() bool { return latest(c, snapshot) != snapshot || pod != nil && latest(c, pod) != pod })
	}
}

// syncJob updates the status of j. It returns the Job's pod, and its outcome if it has finished.
func (r *request) syncJob(j *batchv1.Job, pod *corev1.Pod) (*corev1.Pod, string) {
	j.Status.Active, j.Status.Terminating = 0, nil
	for _, c := range j.Status.Conditions {
		final := map[batchv1.JobConditionType]batchv1.JobConditionType{batchv1.JobFailureTarget: batchv1.JobFailed, batchv1.JobSuccessCriteriaMet: batchv1.JobComplete}[c.Type]
		if final != "" {
			r.terminate(pod)
			if pod != nil { // the final condition waits for the pod
				j.Status.Terminating = new(int32(1))
				return pod, ""
			}
			if j.Status.StartTime == nil && !*j.Spec.Suspend {
				j.Status.StartTime = new(metav1.Now().Rfc3339Copy())
			}
			if j.Status.StartTime == nil { // the API server rejects a finished Job without one
				return pod, ""
			}
			c.Type = final
			j.Status.Conditions = append(j.Status.Conditions, c)
			return pod, c.Reason
		}
	}
	switch {
	case j.Status.Succeeded == 1:
		setCondition(j, batchv1.JobComplete, true)
		return pod, succeeded
	case pod == nil && r.lostPod:
		j.Status.Conditions = append(j.Status.Conditions, batchv1.JobCondition{
			Type: batchv1.JobFailureTarget, Status: corev1.ConditionTrue, Reason: batchv1.JobReasonBackoffLimitExceeded, LastTransitionTime: metav1.Now().Rfc3339Copy(),
		})
		return pod, ""
	case pod != nil && pod.Status.Phase == corev1.PodSucceeded && pod.DeletionTimestamp == nil:
		j.Status.Succeeded = 1 // Complete follows in another write
	case *j.Spec.Suspend:
		r.terminate(pod)
		if pod != nil {
			j.Status.Terminating = new(int32(1))
		}
		if !r.cluster.world.keepsStartTime && !objects.HasCondition(j, batchv1.JobSuspended) {
			j.Status.StartTime = nil
		}
	default:
		if pod == nil {
			pod = r.startPod(j)
		}
		j.Status.Active, j.Status.StartTime = 1, cmp.Or(j.Status.StartTime, new(metav1.Now().Rfc3339Copy()))
	}
	setCondition(j, batchv1.JobSuspended, *j.Spec.Suspend)
	return pod, ""
}

func setCondition(j *batchv1.Job, t batchv1.JobConditionType, value bool) {
	j.Status.Conditions = slices.DeleteFunc(j.Status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == t })
	if value {
		j.Status.Conditions = append(j.Status.Conditions, batchv1.JobCondition{Type: t, Status: corev1.ConditionTrue})
	}
}

func (r *request) startPod(j *batchv1.Job) *corev1.Pod {
	c, w := r.cluster, r.cluster.world
	pod := must(c.create("kube", &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Namespace: j.Namespace, Name: fmt.Sprintf("%s-%d", j.Name, len(r.runs)), Annotations: j.Spec.Template.Annotations,
		Labels:          map[string]string{batchv1.ControllerUidLabel: string(j.UID)},
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(j, batchv1.SchemeGroupVersion.WithKind("Job"))},
	}})).(*corev1.Pod)
	work := w.begin(r, must(strconv.ParseInt(pod.Annotations[v1alpha1.TokenAnnotation], 10, 64)), pod.Annotations[v1alpha1.SlotAnnotation])
	w.after(r.duration, nil, func() {
		switch {
		case latest(c, pod) != pod: // terminating
		case r.evicted:
			r.lostPod = true
			r.terminate(pod)
		default:
			done := clone(pod)
			done.Status.Phase = corev1.PodSucceeded
			w.end(work)
			must(c.update("kubelet", done, true))
		}
	})
	return pod
}

// terminate deletes a pod, which keeps running for a grace period.
func (r *request) terminate(pod *corev1.Pod) {
	if pod == nil || pod.DeletionTimestamp != nil {
		return
	}
	c, w, work := r.cluster, r.cluster.world, r.runs[len(r.runs)-1]
	if pod = latest(c, pod); pod == nil || pod.DeletionTimestamp != nil { // evicted meanwhile
		return
	}
	pod = clone(pod) // if it has just succeeded, it is not counted
	pod.DeletionTimestamp = new(metav1.Now())
	must(c.update("kube", pod, false))
	w.after(w.upTo(8*time.Second), nil, func() {
		w.end(work)
		must(c.delete("kubelet", pod))
	})
}
