package invariants

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// withAnnotation returns a version of a Job with an additional annotation.
func withAnnotation(v Version, annotation, value string) Version {
	v.Object.(*batchv1.Job).Annotations[annotation] = value
	return v
}

func failed(v Version, reason string) Version {
	v.Object.(*batchv1.Job).Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobFailed, Status: corev1.ConditionTrue, Reason: reason}}
	return v
}

func withRemember(v Version, work ...string) Version {
	v.Object.(*v1alpha1.DistLock).Status.Done = work
	return v
}

func withSlot(v Version, slot string) Version {
	switch o := v.Object.(type) {
	case *v1alpha1.DistLock:
		o.Status.Slots = []v1alpha1.HeldSlot{{Name: slot, Owner: o.Status.Holders[0].Owner}}
	case *corev1.Pod:
		o.Annotations[v1alpha1.SlotAnnotation] = slot
	}
	return v
}

// The checker finds violations that are specific to a lock type.
func TestChecker_LockTypeViolations(t *testing.T) {
	const once, skip = v1alpha1.OnceAnnotation, v1alpha1.IfHeldAnnotation
	held := func() Version { return lockAt(10, 5, holdBy("a", 5, v1alpha1.Shared)) }
	next := func(work ...string) Version {
		return withRemember(lockAt(14, 12, holdBy("b", 12, v1alpha1.Exclusive)), work...)
	}
	for name, c := range map[string]struct {
		versions []Version
		rule     string // the broken rule; "": none
	}{
		"a pod in its slot":         {[]Version{withSlot(held(), "red"), withSlot(podAt(11, "a", corev1.PodRunning), "red")}, ""},
		"a pod in another's slot":   {[]Version{withSlot(held(), "red"), withSlot(podAt(11, "a", corev1.PodRunning), "blue")}, "exclusion"},
		"a pod that knows no slot":  {[]Version{withSlot(held(), "red"), podAt(11, "a", corev1.PodRunning)}, "exclusion"},
		"work that succeeds twice":  {[]Version{finished(withAnnotation(jobAt(1, "a", 0), once, "x")), finished(withAnnotation(jobAt(2, "b", 0), once, "x"))}, "once"},
		"two works":                 {[]Version{finished(withAnnotation(jobAt(1, "a", 0), once, "x")), finished(withAnnotation(jobAt(2, "b", 0), once, "y"))}, ""},
		"work that fails, and then": {[]Version{failed(withAnnotation(jobAt(1, "a", 0), once, "x"), "BackoffLimitExceeded"), finished(withAnnotation(jobAt(2, "b", 0), once, "x"))}, ""},
		"work that was forgotten": {[]Version{
			finished(withAnnotation(jobAt(1, "a", 0), once, "x")), withRemember(lockAt(10, 5), "x"), withRemember(lockAt(11, 5), "y"), finished(withAnnotation(jobAt(12, "b", 0), once, "x")),
		}, ""},
		"gives up without a pod":              {[]Version{failed(withAnnotation(jobAt(1, "a", 0), skip, "Skip"), "LockHeld")}, ""},
		"gives up after having a pod":         {[]Version{held(), podAt(11, "a", corev1.PodSucceeded), failed(withAnnotation(jobAt(12, "a", 0), skip, "Skip"), "LockHeld")}, "giving up"},
		"gives up after a revocation":         {[]Version{held(), podAt(11, "a", corev1.PodSucceeded), failed(requeuedAt(jobAt(12, "a", 0), 3), "WaitTimeout")}, ""},
		"overtakes a try-lock":                {[]Version{withAnnotation(jobAt(1, "a", 0), skip, "Skip"), jobAt(2, "b", 1), next()}, ""},
		"past one whose work is done":         {[]Version{withAnnotation(jobAt(1, "a", 0), once, "x"), jobAt(2, "b", 1), next("x")}, ""},
		"past one whose work is not done":     {[]Version{withAnnotation(jobAt(1, "a", 0), once, "x"), jobAt(2, "b", 1), next("y")}, "order"},
		"a timed-out waiter may be overtaken": {[]Version{withAnnotation(jobAt(1, "a", 0), v1alpha1.WaitTimeoutAnnotation, "1s"), jobAt(2, "b", 1), next()}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			broken := Check(c.versions)
			if c.rule == "" && len(broken) > 0 || c.rule != "" && (len(broken) == 0 || !strings.HasPrefix(broken[0], c.rule+" ")) {
				t.Errorf("got %q, want a violation of %q", broken, c.rule)
			}
		})
	}
}
