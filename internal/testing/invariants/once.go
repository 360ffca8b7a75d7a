package invariants

import (
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// checkRunOnce checks that recorded work does not succeed again, and that a Job that gives up has had no pod, unless it was
// revoked.
func (w *checker) checkRunOnce(j *batchv1.Job) {
	ending := EndOf(j)
	if ending == nil {
		return
	}
	_, revoked := j.Annotations[v1alpha1.QueuedAtAnnotation]
	if w.grouped[j.UID] { // its position may be inherited
		_, revoked = j.Annotations[v1alpha1.RevokedTokenAnnotation]
	}
	if GaveUp(ending) {
		if w.ran[j.UID] && !revoked {
			w.reportViolation("giving up", "Job %s has had a pod, and ended with %s", j.Name, ending.Reason)
		}
		return
	}
	work, lock := WorkOf(j), j.Annotations[v1alpha1.LockAnnotation]
	if work == "" || ending.Type != batchv1.JobComplete {
		return
	}
	if first := w.done[lock][work]; first != "" && first != j.Name {
		w.reportViolation("once", "%s has succeeded under %s in Job %s, and again in Job %s", work, lock, first, j.Name)
	}
	if w.done[lock] == nil {
		w.done[lock] = map[string]string{}
	}
	w.done[lock][work] = j.Name
}

// forget drops the work that a lock no longer records.
func (w *checker) forget(l, before *v1alpha1.DistLock) {
	if before == nil {
		return
	}
	for _, work := range before.Status.Done {
		if !slices.Contains(l.Status.Done, work) {
			delete(w.done[l.Name], work)
		}
	}
}

// EndOf returns the condition with which a Job has ended, or nil.
func EndOf(j *batchv1.Job) *batchv1.JobCondition {
	for i, c := range j.Status.Conditions {
		if (c.Type == batchv1.JobComplete || c.Type == batchv1.JobFailed) && c.Status == corev1.ConditionTrue {
			return &j.Status.Conditions[i]
		}
	}
	return nil
}

// GaveUp reports whether a Job has ended without its lock, after a timeout or because its work was done.
func GaveUp(ending *batchv1.JobCondition) bool {
	return slices.Contains([]string{v1alpha1.ReasonLockHeld, v1alpha1.ReasonWaitTimeout, v1alpha1.ReasonAlreadyDone, v1alpha1.ReasonSuperseded}, ending.Reason)
}

// WorkOf returns a Job's run-once work as its lock records it, or "".
func WorkOf(j *batchv1.Job) string {
	name := j.Annotations[v1alpha1.OnceAnnotation]
	if name == "" {
		return ""
	}
	if at, err := time.Parse(time.RFC3339, j.Annotations[batchv1.CronJobScheduledTimestampAnnotation]); err == nil {
		return fmt.Sprintf("%s@%d", name, at.Unix())
	}
	isManualRun := metav1.GetControllerOf(j) != nil
	if isManualRun && j.Annotations[v1alpha1.OwnOnceAnnotation] != name {
		return ""
	}
	return name
}

// mayLeave reports whether a Job may leave the queue at any time.
func mayLeave(j *batchv1.Job, l *v1alpha1.DistLock) bool {
	return j.Annotations[v1alpha1.IfHeldAnnotation] == v1alpha1.SkipIfHeld || j.Annotations[v1alpha1.WaitTimeoutAnnotation] != "" ||
		j.Annotations[v1alpha1.HelmHookAnnotation] != "" ||
		j.Annotations[v1alpha1.SupersedeAnnotation] != "" || slices.Contains(l.Status.Done, WorkOf(j))
}
