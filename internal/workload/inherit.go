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
// inherited from its CronJob or its pod template, as in config/policy/gate-jobs.yaml. It returns any other Job as it is.
// A Job's own lock always counts, because the copy can be stale while the gate is missing. The result shares memory with job.
func WithInheritedRequest(job *batchv1.Job) *batchv1.Job {
	if job.Labels[v1alpha1.GatedLabel] != "" {
		return job
	}
	copied := CopiedRequest(&job.Spec)
	workOfCronJob := copied[v1alpha1.OnceAnnotation]
	if len(copied) == 0 && request.LockOf(job) == "" {
		copied = requestOfPods(&job.Spec.Template)
	}
	isOverridden := func(key string) bool {
		value, found := job.Spec.Template.Annotations[overriddenKey(key)]
		return found && value == job.Annotations[key]
	}
	if own := request.LockOf(job); own != "" && own != grammar.CanonicalList(copied[v1alpha1.LockAnnotation]) && !isOverridden(v1alpha1.LockAnnotation) {
		copied = nil
	}
	heir := *job
	heir.Annotations = maps.Clone(job.Annotations)
	for key, value := range copied {
		if !metav1.HasAnnotation(job.ObjectMeta, key) || isOverridden(key) {
			metav1.SetMetaDataAnnotation(&heir.ObjectMeta, key, value)
		}
	}
	if workOfCronJob != "" && heir.Annotations[v1alpha1.OnceAnnotation] == workOfCronJob {
		request.MarkIfManual(&heir.ObjectMeta)
	}
	delete(heir.Annotations, v1alpha1.OwnOnceAnnotation) // a copy can have its original's
	if hasOwnWorkName(job) {
		request.MarkOwnWork(&heir.ObjectMeta)
	}
	return &heir
}

// hasOwnWorkName reports whether a run has a run-once name that does not come from its CronJob, as the variable ownOnce in
// gate-jobs.yaml does.
func hasOwnWorkName(run *batchv1.Job) bool {
	name, copied := run.Annotations[v1alpha1.OnceAnnotation], CopiedRequest(&run.Spec)
	overridden := run.Spec.Template.Annotations[overriddenKey(v1alpha1.OnceAnnotation)]
	return name != "" && copied[v1alpha1.LockAnnotation] != "" && name != copied[v1alpha1.OnceAnnotation] && name != overridden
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
