package policysource

// A loop in CEL takes quadratic time, because the API server searches a growing stack to track its cost. So no policy
// iterates over a large map of annotations or labels. It looks up the keys that DistLock knows instead.

import (
	"slices"
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// stateKeys are the labels and annotations that the controller or the gate writes to Jobs and pods.
var stateKeys = []string{
	v1alpha1.GatedLabel, v1alpha1.TokenAnnotation, v1alpha1.SlotAnnotation, v1alpha1.QueuedAtAnnotation, v1alpha1.QueueOrderAnnotation,
	v1alpha1.SequenceAnnotation, v1alpha1.RejectedAnnotation, v1alpha1.RevokedTokenAnnotation, v1alpha1.RetryInterruptedAnnotation,
	v1alpha1.BypassesKueueAnnotation, v1alpha1.WaitingAnnotation, v1alpha1.MaxHoldAnnotation, v1alpha1.YieldedAnnotation,
	v1alpha1.FirstGrantedAnnotation, v1alpha1.YieldCauseAnnotation, v1alpha1.OutdatedAnnotation, v1alpha1.LostPodAnnotation,
	v1alpha1.EarlierPodsAnnotation, v1alpha1.TouchedAnnotation, v1alpha1.HelmHookAnnotation, v1alpha1.ResumedAtAnnotation,
	v1alpha1.OwnOnceAnnotation, v1alpha1.ScheduledTimeAnnotation,
	"gate.distlock.dev/applied", "gate.distlock.dev/overridden", "gate.distlock.dev/promoted", "gate.distlock.dev/queue",
	"gate.distlock.dev/replaced-lock", "gate.distlock.dev/respelled", "gate.distlock.dev/suspension-ignored",
}

// foreignKeys are the labels and annotations of other projects that a policy restores or guards.
var foreignKeys = []string{
	"batch.kubernetes.io/controller-uid", "controller-uid", "cronjob.kubernetes.io/instantiate",
	"jobset.sigs.k8s.io/jobset-name", "kueue.x-k8s.io/max-exec-time-seconds", "kueue.x-k8s.io/priority-class", "kueue.x-k8s.io/queue-name",
}

// KnownKeys returns every label and annotation of a Job, CronJob or pod that a policy's loop has to find.
func KnownKeys() []string {
	var copies, overrides []string
	for _, key := range v1alpha1.RequestAnnotations {
		copies = append(copies, v1alpha1.CronJobCopyPrefix+key)
		overrides = append(overrides, v1alpha1.CronJobCopyPrefix+strings.Replace(key, "/", "/overrides.", 1))
	}
	return slices.Concat(v1alpha1.RequestAnnotations, copies, overrides, stateKeys, foreignKeys)
}
