package history

// A rerun repeats a scheduled run. It has its own record, so that the outcome of that run stays as it was, and each scheduled
// time still counts once.

import (
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
)

// maxReruns limits LockHistory.Reruns, and the unwritten reruns of a lock.
const maxReruns = 32

// addRerun records the end of a Job if it is a rerun that a CronJob owns.
func (r *Recorder) addRerun(lock *v1alpha1.DistLock, job *batchv1.Job, outcome v1alpha1.Outcome) {
	rerun, found := diagnosis.PastRerunOf(job, lock.Namespace)
	if !found {
		return
	}
	rerun.CronJob = fmt.Sprintf("%.128s", rerun.CronJob) // the limit of the schema
	rerun.Outcome = outcome
	rerun.Ended = new(metav1.NewTime(r.clock.Now()))
	r.mu.Lock()
	defer r.mu.Unlock()
	if b := r.batchOf(client.ObjectKeyFromObject(lock)); b != nil {
		b.uid = lock.UID
		b.reruns = latestReruns(append(b.reruns, rerun))
	}
}

// addRerunsTo adds the batch's reruns to a history, and reports whether any were new. They may already be present if the
// response to a write was lost.
func (b *batch) addRerunsTo(h *v1alpha1.LockHistory, now time.Time) (added bool) {
	for _, rerun := range b.reruns {
		if !diagnosis.HasRerun(h.Reruns, rerun) {
			h.Reruns = append(h.Reruns, rerun)
			added = true
		}
	}
	isExpired := func(r v1alpha1.PastRerun) bool { return r.Ended == nil || now.Sub(r.Ended.Time) > maxAge }
	h.Reruns = latestReruns(slices.DeleteFunc(h.Reruns, isExpired))
	return added
}

func latestReruns(all []v1alpha1.PastRerun) []v1alpha1.PastRerun {
	return all[max(len(all)-maxReruns, 0):]
}
