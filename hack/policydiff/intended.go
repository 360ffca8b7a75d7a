package policydiff

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/grammar"
)

// intendedChange declares how the policies differ from those of the previous release.
type intendedChange struct {
	// policies are the names of the changed policies, without the prefix distlock-.
	policies []string
	// reason says what users gain.
	reason string
	// applies is true for the requests whose outcome may differ. Make it as narrow as the fault that the change fixes. A policy
	// that reaches further then fails the comparison.
	applies func(r request) bool
	// extraCost raises the bounds on the cost of the phases in testdata/phases.yaml, in units of CEL's cost.
	extraCost map[string]int64
}

// intendedChanges lists the changes since the previous release. Each release empties it.
var intendedChanges = []intendedChange{
	{
		policies: []string{"guard-parents", "guard-members"},
		reason:   "the controller can create keys and end a member's claim if it is installed in another namespace",
		applies: func(r request) bool {
			return r.User != v1alpha1.ControllerUser && strings.HasSuffix(r.User, ":"+v1alpha1.ControllerServiceAccount)
		},
	},
	{
		policies: []string{"gate-jobs", "gate-late-jobs"},
		reason:   "a scheduled run on k3s or MicroK8s is no rerun, even if its jobTemplate has the mark of a manual run",
		applies:  isMarkedRunOfCronJobController,
	},
	{
		policies: []string{"check-cronjobs"},
		reason:   "an update cannot add a lock to the jobTemplate that the runs would not acquire",
		applies:  addsIgnoredLock,
	},
	{
		policies: []string{"check-request"},
		reason:   "the rejection of during-pause with several locks says which one to keep",
		applies: func(r request) bool {
			return anyAnnotation(r.Object, v1alpha1.DuringPauseAnnotation, "") && anyAnnotation(r.Object, v1alpha1.LockAnnotation, ",")
		},
	},
	{
		policies: []string{"guard-holds"},
		reason:   "a pod cannot forge status.recordedPeriods, with which rerun would repeat work",
		applies: func(r request) bool {
			written, isSet, _ := unstructured.NestedFieldNoCopy(r.Object, "status", "recordedPeriods")
			stored, _, _ := unstructured.NestedFieldNoCopy(r.OldObject, "status", "recordedPeriods")
			return isSet && !reflect.DeepEqual(written, stored)
		},
	},
	{
		policies: []string{"warn-workloads"},
		reason:   "the page on startup locks has moved",
		applies: func(r request) bool {
			return slices.Contains([]string{"Deployment", "StatefulSet", "DaemonSet"}, r.kind().Kind) && hasLookalike(r.Object)
		},
	},
}

// hasLookalike reports whether an object or one of its templates has an annotation that resembles one of DistLock's.
func hasLookalike(o object) bool {
	for _, level := range levelsOf(o) {
		annotations, _, _ := unstructured.NestedMap(o, append(level, "metadata", "annotations")...)
		if slices.ContainsFunc(slices.Collect(maps.Keys(annotations)), regexp.MustCompile(grammar.LookalikePattern()).MatchString) {
			return true
		}
	}
	return false
}

// isMarkedRunOfCronJobController reports whether the CronJob controller's account creates a Job that looks like a rerun.
func isMarkedRunOfCronJobController(r request) bool {
	annotations := r.subject().GetAnnotations()
	_, hasTime := annotations["batch.kubernetes.io/cronjob-scheduled-timestamp"]
	accounts := []string{"system:serviceaccount:kube-system:cronjob-controller", "system:kube-controller-manager"}
	return slices.Contains(accounts, r.User) && hasTime && annotations["cronjob.kubernetes.io/instantiate"] == "manual"
}

// addsIgnoredLock reports whether an update gives a jobTemplate a lock that it lacked, and that the CronJob's own locks lack.
func addsIgnoredLock(r request) bool {
	locksIn := func(o object, level string) []string {
		path := slices.Concat(levelsOf(o)[level], []string{"metadata", "annotations", v1alpha1.LockAnnotation})
		list, _, _ := unstructured.NestedString(o, path...)
		return strings.Split(strings.ReplaceAll(list, " ", ""), ",")
	}
	_, hasOwnLock := r.subject().GetAnnotations()[v1alpha1.LockAnnotation]
	return r.OldObject != nil && hasOwnLock && slices.ContainsFunc(locksIn(r.Object, "job"), func(lock string) bool {
		return lock != "" && !slices.Contains(locksIn(r.OldObject, "job"), lock) && !slices.Contains(locksIn(r.Object, "object"), lock)
	})
}

// anyAnnotation reports whether an object or one of its templates has an annotation whose value contains a text.
func anyAnnotation(o object, key, text string) bool {
	for _, level := range levelsOf(o) {
		value, found, _ := unstructured.NestedString(o, append(level, "metadata", "annotations", key)...)
		if found && strings.Contains(value, text) {
			return true
		}
	}
	return false
}
