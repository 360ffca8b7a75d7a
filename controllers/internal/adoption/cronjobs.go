package adoption

import (
	"context"
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/reconciler"
	"github.com/distlock-dev/distlock/internal/notfound"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// needsReadmission reports whether admission would change or reject a stored CronJob. That includes a CronJob with a
// request in both its metadata and its jobTemplate, because older versions copied it there.
func needsReadmission(cron *batchv1.CronJob) bool {
	hasRequest := func(m metav1.ObjectMeta) bool {
		return slices.ContainsFunc(v1alpha1.RequestAnnotations, func(key string) bool { return metav1.HasAnnotation(m, key) })
	}
	requestsTwice := hasRequest(cron.ObjectMeta) && hasRequest(cron.Spec.JobTemplate.ObjectMeta)
	replacesLockedRuns := request.LockOf(workload.RequestOfRuns(cron)) != "" && cron.Spec.ConcurrencyPolicy == batchv1.ReplaceConcurrent
	return !hasCurrentCopy(cron) || requestsTwice || replacesLockedRuns
}

// hasCurrentCopy reports whether a CronJob's pod template has an exact copy of its request.
func hasCurrentCopy(cron *batchv1.CronJob) bool {
	return maps.Equal(workload.RequestOfRuns(cron).Annotations, workload.CopiedRequest(&cron.Spec.JobTemplate.Spec))
}

// gatesScheduledRuns reports whether a CronJob's jobTemplate carries its request, in the Job's or the pod template's
// metadata.
func gatesScheduledRuns(cron *batchv1.CronJob) bool {
	template := &batchv1.CronJob{Spec: cron.Spec}
	return hasCurrentCopy(cron) || maps.Equal(workload.RequestOfRuns(cron).Annotations, workload.RequestOfRuns(template).Annotations)
}

// adoptCronJob sends an empty patch, so that admission processes the CronJob again. It returns the number of adopted
// CronJobs, 0 or 1.
func (s *Scanner) adoptCronJob(ctx context.Context, cron *batchv1.CronJob) (found int, err error) {
	now := cron.DeepCopy()
	err = s.Cluster.Client.Patch(ctx, now, client.RawPatch(types.MergePatchType, []byte("{}")), client.DisableReadYourWritesConsistency)
	switch {
	case notfound.IsObject(err):
		return 0, nil
	case reconciler.IsRejection(err):
		s.warnNotAdopted(cron, err)
		return 0, nil
	case err != nil:
		return 0, err
	case hasCurrentCopy(now) && now.Generation == cron.Generation:
		return 0, nil
	case hasCurrentCopy(now) && !gatesScheduledRuns(cron):
		s.Cluster.Events.Eventf(now, nil, corev1.EventTypeWarning, events.Adopted, "Gate",
			"Adopted this CronJob, which was annotated while the gate was inactive; later runs acquire DistLock %s", request.LockOf(workload.RequestOfRuns(now)))
	}
	return 1, nil
}

// lockedCronJobs returns the UIDs of the CronJobs that name a lock in their own metadata.
func (s *Scanner) lockedCronJobs(ctx context.Context) (sets.Set[types.UID], error) {
	list, uids := &metav1.PartialObjectMetadataList{}, sets.New[types.UID]()
	list.SetGroupVersionKind(batchv1.SchemeGroupVersion.WithKind("CronJobList"))
	return uids, s.forEachObject(ctx, list, func(o runtime.Object) {
		if m := o.(*metav1.PartialObjectMetadata); request.LockOf(m) != "" {
			uids.Insert(m.UID)
		}
	})
}
