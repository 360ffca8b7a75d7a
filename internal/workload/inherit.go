package workload

import (
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/request"
)

const prefix = "distlock.dev/"

// overriddenKey returns the annotation in which the gate records a value of a jobTemplate that its CronJob's metadata overrides.
func overriddenKey(key string) string {
	return v1alpha1.CronJobCopyPrefix + prefix + "overrides." + key[len(prefix):]
}

// RequestOfRuns returns metadata with the request of a CronJob's runs. The CronJob's own annotations take
// precedence over those of its jobTemplate.
func RequestOfRuns(cron *batchv1.CronJob) *metav1.ObjectMeta {
	run := &metav1.ObjectMeta{Namespace: cron.Namespace}
	for _, annotations := range []map[string]string{cron.Spec.JobTemplate.Annotations, cron.Annotations} {
		for _, key := range v1alpha1.RequestAnnotations {
			if value, found := annotations[key]; found {
				metav1.SetMetaDataAnnotation(run, key, value)
			}
		}
	}
	return run
}

// CopiedRequest returns the request that the gate has copied to a CronJob's pod template.
func CopiedRequest(spec *batchv1.JobSpec) map[string]string {
	copied := map[string]string{}
	for _, key := range v1alpha1.RequestAnnotations {
		if value, found := spec.Template.Annotations[v1alpha1.CronJobCopyPrefix+key]; found {
			copied[key] = value
		}
	}
	return copied
}

// requestOfPods returns the request that the gate promotes from a pod template to its Job.
func requestOfPods(pods *corev1.PodTemplateSpec) map[string]string {
	if request.LockOf(pods) == "" || pods.Labels[v1alpha1.GatedLabel] != "" {
		return nil
	}
	promoted := maps.Clone(pods.Annotations)
	maps.DeleteFunc(promoted, func(key, _ string) bool {
		return key == v1alpha1.OnceAnnotation || !slices.Contains(v1alpha1.RequestAnnotations, key)
	})
	return promoted
}

// WithInheritedRequest returns a Job that the gate missed with the annotations that it would have
// inherited from its CronJob or its pod template, as in policies/gate/jobs.yaml. It returns any other Job as it is.
// A Job's own lock always counts, because the copy can be stale while the gate is missing. The result shares memory with job.
//
// TestWithInheritedRequest_SameAsGate in hack/policydiff compares this function with the gate.
func WithInheritedRequest(job *batchv1.Job) *batchv1.Job {
	if job.Labels[v1alpha1.GatedLabel] != "" {
		return job
	}
	inherited, promoted := inheritedOptions(job), promotedOptions(job)
	heir := *job
	heir.Annotations = maps.Clone(job.Annotations)
	for _, options := range []map[string]string{inherited, promoted} {
		for key, value := range options {
			metav1.SetMetaDataAnnotation(&heir.ObjectMeta, key, value)
		}
	}
	if request.LockOf(&heir) == "" {
		return job
	}
	hasWorkOfCronJob := equalsPodAnnotation(job, v1alpha1.OnceAnnotation, v1alpha1.CronJobCopyPrefix+v1alpha1.OnceAnnotation)
	if request.IsRunOnce(&heir) && (len(inherited) > 0 || hasWorkOfCronJob) {
		request.MarkIfManual(&heir.ObjectMeta)
	}
	if isCreatedOnSchedule(job) {
		request.UnmarkScheduledRun(&heir.ObjectMeta)
	}
	delete(heir.Annotations, v1alpha1.OwnOnceAnnotation) // a copy can have its original's
	if request.IsRunOnce(job) && hasCronJobLock(job) && !hasWorkOfCronJob && !isOverridden(job, v1alpha1.OnceAnnotation) {
		request.MarkOwnWork(&heir.ObjectMeta)
	}
	return &heir
}

// inheritedOptions returns the annotations that a run takes from the copy of its CronJob's request.
func inheritedOptions(run *batchv1.Job) map[string]string {
	copied := CopiedRequest(&run.Spec)
	namesOtherLock := hasCronJobLock(run) && metav1.HasAnnotation(run.ObjectMeta, v1alpha1.LockAnnotation) &&
		request.LockOf(run) != grammar.CanonicalList(copied[v1alpha1.LockAnnotation]) && !isOverridden(run, v1alpha1.LockAnnotation)
	if namesOtherLock {
		return nil
	}
	maps.DeleteFunc(copied, func(key, _ string) bool {
		return metav1.HasAnnotation(run.ObjectMeta, key) && !isOverridden(run, key)
	})
	return copied
}

// promotedOptions returns the annotations that a Job takes from its pod template, if only that names a lock.
func promotedOptions(job *batchv1.Job) map[string]string {
	if metav1.HasAnnotation(job.ObjectMeta, v1alpha1.LockAnnotation) || hasCronJobLock(job) {
		return nil
	}
	promoted := requestOfPods(&job.Spec.Template)
	maps.DeleteFunc(promoted, func(key, _ string) bool { return metav1.HasAnnotation(job.ObjectMeta, key) })
	return promoted
}

func hasCronJobLock(job *batchv1.Job) bool {
	return metav1.HasAnnotation(job.Spec.Template.ObjectMeta, v1alpha1.CronJobCopyPrefix+v1alpha1.LockAnnotation)
}

// isOverridden reports whether a run has an annotation from its jobTemplate that its CronJob's metadata overrides.
func isOverridden(run *batchv1.Job, key string) bool {
	return equalsPodAnnotation(run, key, overriddenKey(key))
}

// equalsPodAnnotation reports whether a Job has an annotation, and its pod template has the same value under another key.
func equalsPodAnnotation(job *batchv1.Job, key, podKey string) bool {
	value, isSet := job.Annotations[key]
	podValue, isSetInPod := job.Spec.Template.Annotations[podKey]
	return isSet && isSetInPod && value == podValue
}

// isCreatedOnSchedule reports whether a CronJob owns a Job that only Kubernetes has written, apart from its status.
func isCreatedOnSchedule(job *batchv1.Job) bool {
	var authors []string
	for _, entry := range job.ManagedFields {
		if entry.Subresource == "" {
			authors = append(authors, entry.Manager)
		}
	}
	isOwned := slices.ContainsFunc(job.OwnerReferences, func(owner metav1.OwnerReference) bool { return owner.Kind == "CronJob" })
	return isOwned && slices.Equal(authors, []string{"kube-controller-manager"})
}

// LockNamedBy returns the lock that a Job or CronJob requests, or "".
func LockNamedBy(o metav1.Object) string {
	switch o := o.(type) {
	case *batchv1.CronJob:
		return request.LockOf(RequestOfRuns(o))
	case *batchv1.Job:
		return request.LockOf(WithInheritedRequest(o))
	}
	return request.LockOf(o)
}

// LocksNamedBy returns the locks that a Job or CronJob requests.
func LocksNamedBy(o metav1.Object) []types.NamespacedName {
	return protocol.LockKeys(LockNamedBy(o), o.GetNamespace())
}
