package doctor

// Admission rejects some mistakes only in a new object, so that a stored one keeps working. This file reports them, because such
// an object can't be recreated from its manifest.

import (
	"encoding/json"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// kueueQueueLabel names a Job's queue in Kueue.
const kueueQueueLabel = "kueue.x-k8s.io/queue-name"

// checkStoredMistakes warns about a Job or CronJob that would be rejected if it were new. name describes it. A run is left out,
// because its CronJob is checked instead.
func checkStoredMistakes(c *Check, name string, o metav1.Object) {
	switch o := o.(type) {
	case *batchv1.CronJob:
		checkOnceName(c, name, workload.RequestOfRuns(o))
	case *batchv1.Job:
		isRun := request.CronJobOf(o) != nil || len(workload.CopiedRequest(&o.Spec)) > 0
		if !isRun {
			checkStoredJob(c, name, o)
		}
	}
}

// checkStoredJob also checks a finished Job, because a deployment tool recreates a hook for each release.
func checkStoredJob(c *Check, name string, job *batchv1.Job) {
	if !workload.IsActive(job) { // checkWorkload reports an active one as a problem
		keys := sets.KeySet(job.Annotations).Union(sets.KeySet(job.Spec.Template.Annotations))
		for _, key := range sets.List(keys) {
			if correct, misspelled := grammar.MisspelledAnnotation(key); misspelled {
				c.warnf("AnnotationMisspelled", remedy.SpellAnnotation.Text(correct), "%s ran with %s, which DistLock ignores", name, key)
			}
		}
	}
	if workload.LockNamedBy(job) == "" {
		return
	}
	checkOnceName(c, name, job)
	if isSuspendedByAuthor(job) {
		c.warnf("SuspensionIgnored", remedy.RemoveSuspension.Text(),
			"%s was applied with spec.suspend: true, which does not hold back a Job with a lock", name)
	}
}

func checkOnceName(c *Check, name string, requester metav1.Object) {
	once := requester.GetAnnotations()[v1alpha1.OnceAnnotation]
	if slices.Contains(grammar.Booleans, strings.ToLower(once)) {
		c.warnf("OnceNameBoolean", remedy.NameWork.Text(),
			"%s has %s: %q, which is not a switch, so other work with that name counts as the same", name, v1alpha1.OnceAnnotation, once)
	}
}

// isSuspendedByAuthor reports whether a Job's manifest suspends it, and is neither for Kueue nor a copy of a gated Job. Only a
// client-side apply records the manifest.
func isSuspendedByAuthor(job *batchv1.Job) bool {
	var manifest batchv1.Job
	if err := json.Unmarshal([]byte(job.Annotations[corev1.LastAppliedConfigAnnotation]), &manifest); err != nil {
		return false
	}
	isCopy := manifest.Labels[v1alpha1.GatedLabel] != "" || manifest.Spec.Template.Labels[v1alpha1.GatedLabel] != ""
	isForKueue := job.Spec.Template.Labels[kueueQueueLabel] != ""
	return ptr.Deref(manifest.Spec.Suspend, false) && !isCopy && !isForKueue
}
