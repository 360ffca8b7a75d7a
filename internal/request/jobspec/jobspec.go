// Package jobspec reads the parts of a request that are in the spec of a Job or CronJob. It is separate from package
// request so that package lock does not depend on k8s.io/api.
package jobspec

import (
	"errors"
	"fmt"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"
)

const prefix = "distlock.dev/"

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
