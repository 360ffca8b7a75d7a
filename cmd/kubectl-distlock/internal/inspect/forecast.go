package inspect

import (
	"context"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// withForecast adds to the remedy of a holder that has not started what DistLock is going to do with it. If something
// can't be read, the remedy makes no prediction.
func (c Client) withForecast(ctx context.Context, u *diagnosis.Usage, h diagnosis.Holder, b diagnosis.Blocker) diagnosis.Blocker {
	isStarting := b.Reason == diagnosis.ForStart || (b.Reason == diagnosis.ForHolder && len(h.Pods) > 0 && !slices.ContainsFunc(h.Pods, hasStarted))
	now := c.Clock.Now()
	if h.Job == nil || !isStarting || b.Remedy == "" || b.Stalled || now.IsZero() {
		return b
	}
	start, err := c.readStart(ctx, u, h.Job)
	if err != nil {
		return b
	}
	if b.IsNormal() && len(h.Pods) == 0 {
		b = start.WithOverduePod(b, now)
	}
	if b.IsNormal() {
		return b
	}
	return h.WithForecast(b, start.Forecast(now))
}

func hasStarted(pod corev1.Pod) bool { return pod.Status.Phase != corev1.PodPending }

func (c Client) readStart(ctx context.Context, u *diagnosis.Usage, job *batchv1.Job) (diagnosis.Start, error) {
	start := diagnosis.Start{Job: job}
	for _, key := range workload.LocksNamedBy(job) {
		l := u.Lock
		if key != u.Key {
			l = &v1alpha1.DistLock{}
			if err := c.Get(ctx, key, l); err != nil {
				return start, err
			}
		}
		start.Locks = append(start.Locks, protocol.State{Spec: l.Spec, Status: l.Status})
	}
	if request.IsScheduledRun(job) {
		owner, cron := request.CronJobOf(job), &batchv1.CronJob{}
		if err := c.Get(ctx, types.NamespacedName{Namespace: job.Namespace, Name: owner.Name}, cron); client.IgnoreNotFound(err) != nil {
			return start, err
		}
		if cron.UID != "" && cron.UID == owner.UID {
			start.CronJob = cron
		}
	}
	var err error
	start.Pods, err = c.podsOf(ctx, job)
	return start, err
}

// podsOf reads all pods of a Job, including those that have ended.
func (c Client) podsOf(ctx context.Context, job *batchv1.Job) (*workload.JobPods, error) {
	var pods corev1.PodList
	err := c.List(ctx, &pods, client.InNamespace(job.Namespace), client.MatchingLabels{batchv1.ControllerUidLabel: string(job.UID)})
	return workload.PodsOf(job, pods.Items...), err
}
