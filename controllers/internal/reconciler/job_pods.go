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

// checkPods performs a pod check and reports whether the hold has ended. For NoPodCheck, it returns the ended argument.
func (l *loader) checkPods(ctx context.Context, h v1alpha1.Hold, check protocol.PodCheck, ended bool) (bool, error) {
	job := l.Jobs[h.Ref.UID]
	switch check {
	case protocol.EndsWithPods:
		return l.podsEnded(ctx, h.Ref.UID)
	case protocol.EndsWithCountedPods:
		return l.podsEndedAndCounted(ctx, job)
	case protocol.EndsWithLatePods:
		if job != nil && job.DeletionTimestamp == nil {
			return l.podsOfDecidedJobEnded(ctx, h, job)
		}
		return l.podsOfDeletedJobEnded(ctx, h.Ref.UID, l.tracker.SawAllPods(l.Key.Namespace, h))
	case protocol.NoPodCheck:
	}
	return ended, nil
}

// podsEndedAndCounted reports whether a suspended Job has no pod that may run or may still complete it.
func (l *loader) podsEndedAndCounted(ctx context.Context, job *batchv1.Job) (bool, error) {
	if ended, err := l.podsEnded(ctx, job.UID); !ended {
		return false, err
	}
	live, err := liveJobState(ctx, l.live, job)
	if live.Counting || live.Decided {
		l.recheckAfter(countingInterval)
		return false, err
	}
	return err == nil, err
}

// podsOfDecidedJobEnded reports whether the pods of a Job have ended, when its outcome is decided but it does not
// finish. That happens if a policy blocks the Job controller's updates. The grace period is the same as for a deleted
// Job, but shorter after a revocation if Kubernetes decided the outcome.
func (l *loader) podsOfDecidedJobEnded(ctx context.Context, h v1alpha1.Hold, job *batchv1.Job) (bool, error) {
	grace, waited := tracker.PodCreationGrace, l.sinceEnded(l.Key.Namespace, job.UID)
	if h.RevokeTime != nil && jobstate.Of(job).DecidedByKubernetes {
		grace = tracker.ShortPodCreationGrace
	}
	if waited < grace {
		l.recheckAfter(grace-waited, PollInterval)
	}
	if waited < tracker.ShortPodCreationGrace { // most Jobs finish within milliseconds
		return false, nil
	}
	ended, err := l.podsEnded(ctx, job.UID) // before the grace period is over, only for the diagnosis
	return ended && waited >= grace, err
}

// podsOfDeletedJobEnded reports whether a deleted or terminating Job has no running pods, and can get no more.
func (l *loader) podsOfDeletedJobEnded(ctx context.Context, job types.UID, allPodsSeen bool) (bool, error) {
	gone := l.sinceEnded(l.Key.Namespace, job)
	if !allPodsSeen && gone >= tracker.ShortPodCreationGrace && gone < tracker.PodCreationGrace {
		var err error
		if allPodsSeen, err = l.deletedJobHasAllPods(ctx, job); err != nil {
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
	ended, err := l.podsEnded(ctx, job)
	if ended {
		l.learned.set(job, queue.Finished)
	}
	return ended, err
}

// liveJobState returns a Job's state, including its uncounted pods, from live reads.
func liveJobState(ctx context.Context, live client.Reader, job *batchv1.Job) (protocol.JobState, error) {
	pods, err := listPods(ctx, live, job.Namespace, job.UID, fields.OneTermNotEqualSelector("status.phase", string(corev1.PodFailed)), 0)
	if err != nil {
		return protocol.JobState{}, err
	}
	current, err := liveJob(ctx, live, protocol.JobRef(job.Name, job.UID), job.Namespace)
	if current == nil {
		return protocol.DeletedJob(), err
	}
	return jobstate.Of(current, pods...), nil
}

// mayRunSelector selects the pods that may still run.
var mayRunSelector = fields.AndSelectors(
	fields.OneTermNotEqualSelector("status.phase", string(corev1.PodSucceeded)),
	fields.OneTermNotEqualSelector("status.phase", string(corev1.PodFailed)))

// podsEnded reports whether all of a Job's pods have ended, according to a live list. A terminating pod counts as
// running until its phase is terminal. If a remaining pod is not watched, the lock is polled.
func (l *loader) podsEnded(ctx context.Context, job types.UID) (bool, error) {
	pods, err := listPods(ctx, l.live, l.namespaceOf(job), job, mayRunSelector, 1)
	if err != nil || len(pods) == 0 {
		return err == nil, err
	}
	l.PodsLeft[job] = pods
	err = l.cache.Get(ctx, client.ObjectKeyFromObject(&pods[0]), &corev1.Pod{})
	if apierrors.IsNotFound(err) || err == nil && !slices.Contains(objects.LocksOf(&pods[0]), l.Key) {
		l.RecheckAfter, err = protocol.Soonest(l.RecheckAfter, PollInterval), nil
	}
	return false, err
}

// hasRunningPods reports whether any of a Job's pods may still run, according to a live list.
func hasRunningPods(ctx context.Context, live client.Reader, namespace string, job types.UID) (bool, error) {
	pods, err := listPods(ctx, live, namespace, job, mayRunSelector, 1)
	return len(pods) > 0, err
}

// listPods lists a Job's pods that match a selector from the API server, up to limit, or all for zero. It continues past
// empty pages, because more may follow.
func listPods(ctx context.Context, live client.Reader, namespace string, job types.UID, which fields.Selector, limit int64) ([]corev1.Pod, error) {
	var found []corev1.Pod
	for next := ""; ; {
		var page corev1.PodList
		err := live.List(ctx, &page, client.InNamespace(namespace), client.Limit(limit), client.Continue(next),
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

// deletedJobHasAllPods reports whether a deleted Job already has its maximum number of concurrent pods, according to a
// live list. If so, no pod creation can be in flight: the Job controller replaces a pod only after it has ended, and
// has seen the deletion by then.
func (l *loader) deletedJobHasAllPods(ctx context.Context, job types.UID) (bool, error) {
	most := l.tracker.Job(job).MaxPods
	if most == 0 {
		return false, nil
	}
	pods, err := listPods(ctx, l.live, l.namespaceOf(job), job, mayRunSelector, int64(most))
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool {
		owner := metav1.GetControllerOfNoCopy(&p)
		return owner == nil || owner.UID != job // it only has the label
	})
	if err != nil || len(pods) < int(most) {
		return false, err
	}
	l.learned.allPodsSeen = append(l.learned.allPodsSeen, job)
	return true, nil
}
