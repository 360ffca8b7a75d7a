package reconciler

import (
	"context"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/jobstate"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// podsEnded performs the live reads that a Job's verdict asks for, and reports whether the verdict is Ended. h is the
// Job's hold, or nil.
func (l *loader) podsEnded(ctx context.Context, job *v1alpha1.ObjectRef, state protocol.JobState, h *v1alpha1.Hold) (bool, error) {
	entry, _ := l.index.Find(l.Key, job.UID)
	now := l.clock.Now()
	var pods protocol.LivePods
	for {
		var err error
		switch v := entry.Job.Verdict(state, h, pods, now); v.Answer {
		case protocol.ListPods:
			pods.Listed = true
			pods.MayRun, pods.Owned, err = l.listRunningPods(ctx, job.UID, v.ListLimit)
		case protocol.CountPods:
			pods.Counted = &protocol.JobState{}
			*pods.Counted, err = liveJobState(ctx, l.live, job, l.Key.Namespace)
		case protocol.Blocks, protocol.Recheck, protocol.Ended:
			l.recheckAfter(v.RecheckAfter)
			l.LatePods[job.UID] = v.LatePods
			l.learned.jobs = append(l.learned.jobs, jobFinding{job, func(r protocol.JobRecord) protocol.JobRecord {
				return r.AfterVerdict(v.Answer, state, h, pods, now)
			}})
			return v.Answer == protocol.Ended, nil
		}
		if err != nil {
			return false, err
		}
	}
}

// liveJobState returns a Job's state, including its uncounted pods, from live reads.
func liveJobState(ctx context.Context, live client.Reader, job *v1alpha1.ObjectRef, lockNamespace string) (protocol.JobState, error) {
	namespace := protocol.NamespaceOf(job, lockNamespace)
	pods, err := listPods(ctx, live, namespace, job.UID, fields.OneTermNotEqualSelector("status.phase", string(corev1.PodFailed)), 0)
	if err != nil {
		return protocol.JobState{}, err
	}
	current, err := liveJob(ctx, live, job, lockNamespace)
	if current == nil {
		return protocol.DeletedJob(), err
	}
	return jobstate.Of(current, pods...), nil
}

// mayRunSelector selects the pods that may still run.
var mayRunSelector = fields.AndSelectors(
	fields.OneTermNotEqualSelector("status.phase", string(corev1.PodSucceeded)),
	fields.OneTermNotEqualSelector("status.phase", string(corev1.PodFailed)))

// listRunningPods counts a Job's pods that may still run, from a live list, and how many of them the Job controls. It
// can stop counting at limit. If a remaining pod is not watched, the lock is polled.
func (l *loader) listRunningPods(ctx context.Context, job types.UID, limit int32) (mayRun, owned int32, err error) {
	pods, err := listPods(ctx, l.live, l.namespaceOf(job), job, mayRunSelector, int64(limit))
	if err != nil || len(pods) == 0 {
		return 0, 0, err
	}
	for i := range pods {
		mayRun++
		if owner := metav1.GetControllerOfNoCopy(&pods[i]); owner != nil && owner.UID == job {
			owned++
		}
	}
	l.PodsLeft[job] = pods[:1]
	err = l.cache.Get(ctx, client.ObjectKeyFromObject(&pods[0]), &corev1.Pod{})
	watchedForOtherLocks := err == nil && !slices.Contains(objects.LocksOf(&pods[0]), l.Key)
	if apierrors.IsNotFound(err) || watchedForOtherLocks {
		l.recheckAfter(PollInterval)
		err = nil
	}
	return mayRun, owned, err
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
		enough := limit > 0 && int64(len(found)) >= limit
		if next == "" || enough {
			return found, nil
		}
	}
}
