package sweep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/pager"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/events"
	"github.com/distlock-dev/distlock/controllers/internal/gather"
	"github.com/distlock-dev/distlock/controllers/internal/objects"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/request/jobspec"
)

// +kubebuilder:rbac:groups=batch,resources=cronjobs,verbs=list;patch

// putAllBehindLocks puts these Jobs, and all annotated CronJobs that the policies missed,
// behind their locks. It returns how many it found. If one can't be changed, the others are
// changed all the same.
func (s *Sweeper) putAllBehindLocks(ctx context.Context, jobs []*batchv1.Job) (found int, err error) {
	countFound := func(o client.Object, n int, err error) {
		found += n
		if err != nil && ctx.Err() == nil {
			found++
			ctrl.LoggerFrom(ctx).WithName("sweep").Error(err, "Failed to adopt an ungated workload; retrying", "kind", kindOf(o), "namespace", o.GetNamespace(), "name", o.GetName())
			s.warnNotBehindLock(o, fmt.Errorf("%w; retrying", err))
		}
	}
	for _, job := range jobs {
		n, err := s.putJobBehindLock(ctx, job)
		countFound(job, n, err)
	}
	err = s.each(ctx, &batchv1.CronJobList{}, func(o runtime.Object) {
		if cron := o.(*batchv1.CronJob); !handsDownItsLock(cron) || !podTemplateIsCurrent(cron) {
			n, err := s.putCronJobBehindLock(ctx, cron)
			countFound(cron, n, err)
		}
	})
	return found, err
}

func kindOf(o client.Object) string {
	if _, ok := o.(*batchv1.CronJob); ok {
		return "CronJob"
	}
	return "Job"
}

// each calls f for each object of a kind that is not being deleted. It reads the objects
// at the API server, page by page. A cache of all Jobs would need memory for every Job that
// wants no lock.
func (s *Sweeper) each(ctx context.Context, empty client.ObjectList, f func(runtime.Object)) error {
	pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		page := empty.DeepCopyObject().(client.ObjectList)
		return page, s.Live.List(ctx, page, client.Limit(o.Limit), client.Continue(o.Continue))
	})
	pages.PageBufferSize = 0 // to save memory
	err := pages.EachListItem(ctx, metav1.ListOptions{}, func(o runtime.Object) error {
		if o.(client.Object).GetDeletionTimestamp() == nil {
			f(o)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("listing all Jobs and CronJobs: %w", err)
	}
	return nil
}

// handsDownItsLock reports whether a CronJob is as the policies distlock-gate-cronjobs and
// distlock-check-cronjobs want it: its Job template has its annotations, and it doesn't
// replace Jobs that run.
func handsDownItsLock(cron *batchv1.CronJob) bool {
	if request.LockOf(cron) == "" {
		return true
	}
	for _, key := range v1alpha1.RequestAnnotations {
		if v, ok := cron.Annotations[key]; ok && cron.Spec.JobTemplate.Annotations[key] != v {
			return false
		}
	}
	return cron.Spec.ConcurrencyPolicy != batchv1.ReplaceConcurrent
}

// podTemplateIsCurrent reports whether a CronJob's pod template has an exact copy of its request
// (see v1alpha1.CronJobCopyPrefix). CronJobs stored by older versions have none.
func podTemplateIsCurrent(cron *batchv1.CronJob) bool {
	job := cron.Spec.JobTemplate
	return !slices.ContainsFunc(v1alpha1.RequestAnnotations, func(key string) bool {
		return job.Annotations[key] != job.Spec.Template.Annotations[v1alpha1.CronJobCopyPrefix+key]
	})
}

// adopted returns a copy of a Job with the metadata that adoption stores: the request as the gate
// would spell it, and the gate's verdict on it.
func adopted(job *batchv1.Job) *batchv1.Job {
	invalid := jobspec.Validate(job)
	job = job.DeepCopy()
	for key, value := range job.Annotations {
		job.Annotations[key] = grammar.CanonicalAnnotation(key, value)
	}
	if invalid != nil && job.Annotations[v1alpha1.RejectedAnnotation] == "" {
		job.Annotations[v1alpha1.RejectedAnnotation] = invalid.Error()
	}
	if ptr.Deref(job.Spec.PodReplacementPolicy, "") != batchv1.Failed { // see gate-pod-status.yaml
		job.Annotations[v1alpha1.RetryInterruptedAnnotation] = "BestEffort"
	}
	return job
}

// putCronJobBehindLock sends an empty patch to a CronJob. So the policies look at the
// CronJob, as if its user had applied it again: distlock-gate-cronjobs copies its
// annotations to the Job template, and the checks refuse what is invalid.
func (s *Sweeper) putCronJobBehindLock(ctx context.Context, cron *batchv1.CronJob) (found int, err error) {
	now := cron.DeepCopy()
	err = s.Client.Patch(ctx, now, client.RawPatch(types.MergePatchType, []byte("{}")), client.DisableReadYourWritesConsistency)
	switch {
	case apierrors.IsNotFound(err):
		return 0, nil
	case apierrors.IsInvalid(err) || apierrors.IsForbidden(err):
		s.warnNotBehindLock(cron, err)
		return 0, nil
	case err != nil:
		return 0, err
	}
	if !handsDownItsLock(now) || handsDownItsLock(cron) {
		return 1, nil // the policy is not in effect yet, or scheduled runs were already gated
	}
	s.Events.Eventf(now, nil, corev1.EventTypeWarning, events.TakenIn, "Gate",
		"Adopted this CronJob, which was annotated while the gate was inactive; later runs acquire DistLock %s", request.LockOf(now))
	return 1, nil
}

// ungatedJobs returns the annotated Jobs that the gate missed and that are not finished.
// Before it returns, it adds those that may have pods to the queue of their lock, so that
// the lock is granted to nobody beside them.
func (s *Sweeper) ungatedJobs(ctx context.Context) (jobs []*batchv1.Job, err error) {
	list := &metav1.PartialObjectMetadataList{}
	list.SetGroupVersionKind(batchv1.SchemeGroupVersion.WithKind("JobList"))
	var errs []error
	err = s.each(ctx, list, func(o runtime.Object) {
		m := o.(*metav1.PartialObjectMetadata)
		if request.LockOf(m) == "" || m.Labels[v1alpha1.GatedLabel] == v1alpha1.GatedValue(request.LockOf(m)) {
			return
		}
		job, err := s.LiveJob(ctx, &v1alpha1.ObjectRef{Name: m.Name, UID: m.UID}, m.Namespace)
		errs = append(errs, err)
		if job == nil {
			return
		}
		f := objects.FactsOf(job)
		if !f.IsActive() || f.Lock == "" {
			return
		}
		if err := cmp.Or(request.ValidateLock(job), jobspec.ValidateControl(job)); err != nil {
			s.warnNotBehindLock(job, fmt.Errorf("%w. The Job runs without the lock", err))
			return
		}
		if f.MayRun() {
			s.noteContender(adopted(job))
		}
		jobs = append(jobs, job)
	})
	return jobs, errors.Join(append(errs, err)...)
}

// putJobBehindLock gives a Job the label of gated Jobs. So the cache shows the Job, and it
// joins the queue. If the Job runs, it is suspended after it has started, and its lock is
// granted to nobody until its pods have ended (see confirmRunsWithoutLock). It must not be
// suspended here: if it has not started yet, nothing would show later that no pod is under
// way. Its pod template gets the gate's labels and annotations when it is resumed. A Job that the
// gate would have rejected is stopped too, but never resumed.
func (s *Sweeper) putJobBehindLock(ctx context.Context, job *batchv1.Job) (found int, err error) {
	ops := objects.JobPatch{
		objects.Test("/metadata/uid", job.UID),
		objects.Test("/metadata/annotations", job.Annotations),
		objects.Set("/spec/podReplacementPolicy", batchv1.Failed),
	}
	taken := adopted(job)
	ops = append(ops, objects.Set("/metadata/annotations", taken.Annotations))
	if taken.Labels == nil {
		taken.Labels = map[string]string{}
		ops = append(ops, objects.Set("/metadata/labels", taken.Labels))
	}
	taken.Labels[v1alpha1.GatedLabel] = v1alpha1.GatedValue(request.LockOf(job))
	ops = append(ops, objects.SetLabel(v1alpha1.GatedLabel, taken.Labels[v1alpha1.GatedLabel]))
	err = s.PatchJob(ctx, taken, ops)
	switch {
	case errors.Is(err, gather.ErrChanged):
		return 1, nil // it has changed; the next sweep looks at it again
	case apierrors.IsInvalid(err) || apierrors.IsForbidden(err):
		s.warnNotBehindLock(job, err)
		return 0, nil
	case err != nil:
		return 0, err
	}
	s.noteContender(taken)
	if invalid := request.FromJob(taken).Invalid; invalid != nil {
		s.warnNotBehindLock(job, fmt.Errorf("%w. The Job is suspended and never starts; recreate it", invalid))
		return 1, nil
	}
	s.Events.Eventf(job, nil, corev1.EventTypeWarning, events.TakenIn, "Gate",
		"Adopted this Job, which was created while the gate was inactive. It is suspended until it acquires DistLock %s. Its pods have no %s and no %s; to set them, recreate the Job",
		request.LockOf(job), v1alpha1.LockNameEnv, v1alpha1.TokenEnv)
	return 1, nil
}

func (s *Sweeper) noteContender(job *batchv1.Job) {
	for _, lock := range objects.LocksOf(job) {
		s.Contenders.Update(lock, objects.ContenderOfJob(job))
	}
}

func (s *Sweeper) warnNotBehindLock(o client.Object, why error) {
	if !s.Leads() {
		return
	}
	lock := request.LockOf(o)
	if cron, ok := o.(*batchv1.CronJob); ok && lock == "" {
		lock = request.LockOf(&cron.Spec.JobTemplate)
	}
	s.Events.Eventf(o, nil, corev1.EventTypeWarning, events.NotTakenIn, "Gate",
		"Requests DistLock %q, but could not be gated: %v", lock, why)
}
