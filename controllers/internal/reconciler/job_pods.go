package reconciler

import (
	"context"
	"fmt"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/controllers/internal/tracker"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// countingInterval is how often a Job with an uncounted pod is rechecked.
const countingInterval = time.Second

// checkPods performs the pod check that a hold needs, and reports whether the hold has ended. If it needs none, the
// result is ended.
func (r *Reconciler) checkPods(ctx context.Context, l *load, h v1alpha1.Hold, check protocol.PodCheck, ended bool) (bool, error) {
	job := l.Jobs[h.Ref.UID]
	switch check {
	case protocol.EndsWithPods:
		return r.podsEnded(ctx, l, h.Ref.UID)
	case protocol.EndsWithCountedPods:
		return r.podsEndedAndCounted(ctx, l, job)
	case protocol.EndsWithLatePods:
		if job != nil && job.DeletionTimestamp == nil {
			return r.podsOfDecidedJobEnded(ctx, l, h, job)
		}
		return r.podsOfDeletedJobEnded(ctx, l, h.Ref.UID, r.Tracker.SawAllPods(l.Key.Namespace, h))
	case protocol.NoPodCheck:
	}
	return ended, nil
}

// podsEndedAndCounted reports whether a suspended Job has no pod that may run or may still complete it.
func (r *Reconciler) podsEndedAndCounted(ctx context.Context, l *load, job *batchv1.Job) (bool, error) {
	if ended, err := r.podsEnded(ctx, l, job.UID); !ended {
		return false, err
	}
	live, err := r.liveJobState(ctx, job)
	if live.Counting || live.Decided {
		l.recheckAfter(countingInterval)
		return false, err
	}
	return err == nil, err
}

// podsOfDecidedJobEnded ends the hold of a Job that is decided but doesn't finish, for example because a
// policy keeps the Job controller from updating its pods. The grace period is that of a deleted Job. A
// revocation shortens it if the Job controller decided the outcome, because no pod was being created then.
func (r *Reconciler) podsOfDecidedJobEnded(ctx context.Context, l *load, h v1alpha1.Hold, job *batchv1.Job) (bool, error) {
	r.Tracker.MarkEnded(l.Key.Namespace, job.UID)
	grace, waited := tracker.PodCreationGrace, r.Tracker.SinceEnded(l.Key.Namespace, job.UID)
	if h.RevokeTime != nil && jobstate.Of(job).DecidedByKubernetes {
		grace = tracker.ShortPodCreationGrace
	}
	if waited < grace {
		l.recheckAfter(grace-waited, PollInterval)
	}
	if waited < tracker.ShortPodCreationGrace { // most Jobs finish within milliseconds
		return false, nil
	}
	ended, err := r.podsEnded(ctx, l, job.UID) // before the grace period is over, only for the diagnosis
	return ended && waited >= grace, err
}

// podsOfDeletedJobEnded reports whether a deleted or terminating Job has no running pods, and can get no more.
func (r *Reconciler) podsOfDeletedJobEnded(ctx context.Context, l *load, job types.UID, allPodsSeen bool) (bool, error) {
	r.Tracker.MarkEnded(l.Key.Namespace, job)
	gone := r.Tracker.SinceEnded(l.Key.Namespace, job)
	if !allPodsSeen && gone >= tracker.ShortPodCreationGrace && gone < tracker.PodCreationGrace {
		var err error
		if allPodsSeen, err = r.deletedJobHasAllPods(ctx, l, job); err != nil {
			return false, err
		}
	}
	if left := tracker.ShortPodCreationGrace - gone; left > 0 {
		l.recheckAfter(left)
	}
	grace := tracker.PodCreationGrace
	if allPodsSeen {
		grace = tracker.ShortPodCreationGrace
	}
	if left := grace - gone; left > 0 {
		l.RecheckAfter, l.LatePods[job] = protocol.Soonest(l.RecheckAfter, left), left
		return false, nil
	}
	ended, err := r.podsEnded(ctx, l, job)
	if ended {
		r.Index.SetFinding(l.Key, job, queue.Finished)
	}
	return ended, err
}

// liveJobState returns a Job's state, including its uncounted pods, from live reads.
func (r *Reconciler) liveJobState(ctx context.Context, job *batchv1.Job) (protocol.JobState, error) {
	pods, err := r.podsOf(ctx, job.Namespace, job.UID, fields.OneTermNotEqualSelector("status.phase", string(corev1.PodFailed)), 0)
	if err != nil {
		return protocol.JobState{}, err
	}
	live, err := r.liveJob(ctx, protocol.JobRef(job.Name, job.UID), job.Namespace)
	if live == nil {
		return protocol.DeletedJob(), err
	}
	return jobstate.Of(live, pods...), nil
}

// mayRunSelector selects the pods that may still run.
var mayRunSelector = fields.AndSelectors(
	fields.OneTermNotEqualSelector("status.phase", string(corev1.PodSucceeded)),
	fields.OneTermNotEqualSelector("status.phase", string(corev1.PodFailed)))

// podsEnded reports whether all of a Job's pods have ended, according to a live list. A terminating pod counts as
// running until its phase is terminal. If a remaining pod is not watched, the lock is polled.
func (r *Reconciler) podsEnded(ctx context.Context, l *load, job types.UID) (bool, error) {
	pods, err := r.podsOf(ctx, l.namespaceOf(job), job, mayRunSelector, 1)
	if err != nil || len(pods) == 0 {
		return err == nil, err
	}
	l.PodsLeft[job] = pods
	err = r.Cluster.Client.Get(ctx, client.ObjectKeyFromObject(&pods[0]), &corev1.Pod{})
	if apierrors.IsNotFound(err) || err == nil && !slices.Contains(objects.LocksOf(&pods[0]), l.Key) {
		l.RecheckAfter, err = protocol.Soonest(l.RecheckAfter, PollInterval), nil
	}
	return false, err
}

// hasRunningPods reports whether any of a Job's pods may still run, according to a live list.
func (r *Reconciler) hasRunningPods(ctx context.Context, namespace string, job types.UID) (bool, error) {
	pods, err := r.podsOf(ctx, namespace, job, mayRunSelector, 1)
	return len(pods) > 0, err
}

// podsOf lists a Job's pods that match a selector from the API server, up to limit, or all for zero. It continues past
// empty pages, because more may follow.
func (r *Reconciler) podsOf(ctx context.Context, namespace string, job types.UID, which fields.Selector, limit int64) ([]corev1.Pod, error) {
	var found []corev1.Pod
	for next := ""; ; {
		var page corev1.PodList
		err := r.Cluster.Live.List(ctx, &page, client.InNamespace(namespace), client.Limit(limit), client.Continue(next),
			client.MatchingLabels{batchv1.ControllerUidLabel: string(job)}, client.MatchingFieldsSelector{Selector: which})
		if err != nil {
			return nil, fmt.Errorf("listing the pods of the Job with uid %s: %w", job, err)
		}
		found, next = append(found, page.Items...), page.Continue
		if next == "" || limit > 0 && int64(len(found)) >= limit {
			return found, nil
		}
	}
}

// deletedJobHasAllPods reports whether a deleted Job has its maximum number of concurrent pods, according to a live
// list. The Job controller replaces a pod only after it has ended, and by now knows of the deletion, so no further pod
// can be created.
func (r *Reconciler) deletedJobHasAllPods(ctx context.Context, l *load, job types.UID) (bool, error) {
	most := r.Tracker.Job(job).MaxPods
	if most == 0 {
		return false, nil
	}
	pods, err := r.podsOf(ctx, l.namespaceOf(job), job, mayRunSelector, int64(most))
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool {
		owner := metav1.GetControllerOfNoCopy(&p)
		return owner == nil || owner.UID != job // it only has the label
	})
	if err != nil || len(pods) < int(most) {
		return false, err
	}
	r.Tracker.MarkAllPodsCreated(l.Key.Namespace, job)
	return true, nil
}
