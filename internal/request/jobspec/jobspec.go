// Package jobspec validates a whole Job as the policy distlock-check-request does, for Jobs that
// were created while that policy was missing. It is separate from package request so that package
// lock does not depend on k8s.io/api.
package jobspec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/request"
)

const prefix = "distlock.dev/"

// minRunOnceTTL is how long a finished run-once Job must exist to outlast a controller outage, in seconds.
const minRunOnceTTL = 300

// Annotations that the controller writes. A Job can have them from an earlier hold.
var (
	jobState = []string{v1alpha1.QueuedAtAnnotation, v1alpha1.QueueOrderAnnotation, v1alpha1.SequenceAnnotation, v1alpha1.RevokedTokenAnnotation}
	podState = []string{v1alpha1.TokenAnnotation, v1alpha1.SlotAnnotation}
)

// Validate returns why the gate would reject a Job that has DistLock annotations or labels, or nil.
func Validate(job *batchv1.Job) error {
	return cmp.Or(validateKeys(job), request.Validate(job), validatePlacement(job), validateTTL(job), ValidateControl(job), validateEnv(job))
}

// ValidateControl returns why DistLock can neither stop a Job nor track its pods, or nil.
func ValidateControl(job *batchv1.Job) error {
	if ptr.Deref(job.Spec.ManualSelector, false) {
		return errors.New("spec.manualSelector: not supported with distlock.dev/lock, which tracks pods by the generated selector; remove manualSelector and selector")
	}
	if by := ptr.Deref(job.Spec.ManagedBy, batchv1.JobControllerName); by != batchv1.JobControllerName {
		return fmt.Errorf("spec.managedBy: not supported with distlock.dev/lock, which relies on the built-in Job controller; remove %q", by)
	}
	for _, owner := range []string{"kueue.x-k8s.io/queue-name", "jobset.sigs.k8s.io/jobset-name"} {
		if _, found := job.Labels[owner]; found {
			return fmt.Errorf("metadata.labels[%s]: not supported with distlock.dev/lock, because two controllers would manage spec.suspend; remove the label or the annotation", owner)
		}
	}
	return nil
}

func validateKeys(job *batchv1.Job) error {
	unknownAnnotation := "unknown or reserved annotation; the supported ones are " + strings.Join(v1alpha1.RequestAnnotations, ", ")
	const unknownLabel = "unknown label; request a lock in metadata.annotations instead"
	for _, m := range []struct {
		path   string
		values map[string]string
		known  []string
		remedy string
	}{
		{"metadata.annotations", job.Annotations, slices.Concat(v1alpha1.RequestAnnotations, jobState), unknownAnnotation},
		{"spec.template.metadata.annotations", job.Spec.Template.Annotations, slices.Concat(v1alpha1.RequestAnnotations, podState), unknownAnnotation},
		{"metadata.labels", job.Labels, []string{v1alpha1.GatedLabel}, unknownLabel},
		{"spec.template.metadata.labels", job.Spec.Template.Labels, []string{v1alpha1.GatedLabel}, unknownLabel},
	} {
		for _, key := range slices.Sorted(maps.Keys(m.values)) {
			if strings.HasPrefix(key, prefix) && !slices.Contains(m.known, key) {
				return fmt.Errorf("%s[%s]: %s", m.path, key, m.remedy)
			}
		}
	}
	return nil
}

// validatePlacement finds parts of a request that are in the wrong place.
func validatePlacement(job *batchv1.Job) error {
	for _, key := range v1alpha1.RequestAnnotations {
		onPods, found := job.Spec.Template.Annotations[key]
		onJob, repeated := job.Annotations[key]
		same := repeated && grammar.CanonicalAnnotation(key, onPods) == grammar.CanonicalAnnotation(key, onJob)
		if found && !same && key != v1alpha1.LockAnnotation {
			return fmt.Errorf("spec.template.metadata.annotations[%s]: has no effect on the pod template; set the same value in metadata.annotations, or remove it", key)
		}
	}
	_, fromCronJob := job.Spec.Template.Annotations[v1alpha1.CronJobCopyPrefix+v1alpha1.LockAnnotation]
	if fromCronJob || metav1.GetControllerOfNoCopy(job) != nil || request.FromJob(job).IsMultiLock() {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(job.Annotations)) {
		if job.Annotations[key] == "" && !strings.Contains(key, "/") && key != "description" {
			return fmt.Errorf("metadata.annotations[%s]: has no value, so it may be part of an unquoted list of locks; quote the list, or give the annotation a value or a prefix", key)
		}
	}
	return nil
}

func validateTTL(job *batchv1.Job) error {
	if ttl := ptr.Deref(job.Spec.TTLSecondsAfterFinished, minRunOnceTTL); ttl < minRunOnceTTL && request.IsRunOnce(job) {
		return fmt.Errorf("spec.ttlSecondsAfterFinished: %d is too short with distlock.dev/once, because the Job could be deleted before its work is recorded; use %d or more", ttl, minRunOnceTTL)
	}
	return nil
}

func validateEnv(job *batchv1.Job) error {
	const tokenField = "metadata.annotations['" + v1alpha1.TokenAnnotation + "']"
	lock, pod := grammar.CanonicalList(request.LockOf(job)), &job.Spec.Template.Spec
	for _, c := range slices.Concat(pod.Containers, pod.InitContainers) {
		for _, e := range c.Env {
			isToken := e.ValueFrom != nil && e.ValueFrom.FieldRef != nil && e.ValueFrom.FieldRef.FieldPath == tokenField
			wrongLock := e.Name == v1alpha1.LockNameEnv && e.Value != lock
			wrongToken := e.Name == v1alpha1.TokenEnv && !isToken
			if wrongLock || wrongToken {
				return fmt.Errorf("spec.template.spec.containers[].env[%s]: set by DistLock in every container; remove it", e.Name)
			}
		}
	}
	return nil
}
