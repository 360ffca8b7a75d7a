package simulation

// This file has the parts of the Job controller model that evaluate a Job's success and failure policies.

import (
	"slices"
	"strconv"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/workload"
)

// actionFor evaluates a pod failure policy. Of the conditions, it supports only DisruptionTarget.
func (s *jobSync) actionFor(p *corev1.Pod) batchv1.PodFailurePolicyAction {
	for _, rule := range ptr.Deref(s.job.Spec.PodFailurePolicy, batchv1.PodFailurePolicy{}).Rules {
		if matchesRule(rule, p) {
			return rule.Action
		}
	}
	return batchv1.PodFailurePolicyActionCount
}

func matchesRule(rule batchv1.PodFailurePolicyRule, p *corev1.Pod) bool {
	if rule.OnExitCodes == nil {
		return slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.DisruptionTarget })
	}
	code := exitCodeOf(p)
	mustBeListed := rule.OnExitCodes.Operator == batchv1.PodFailurePolicyOnExitCodesOpIn
	return code != 0 && slices.Contains(rule.OnExitCodes.Values, code) == mustBeListed
}

// meetsSuccessPolicy reports whether these indexes meet a policy, which can be nil.
func meetsSuccessPolicy(policy *batchv1.SuccessPolicy, completed sets.Set[int]) bool {
	return policy != nil && slices.ContainsFunc(policy.Rules, func(rule batchv1.SuccessPolicyRule) bool {
		if rule.SucceededIndexes == nil {
			return completed.Len() >= int(*rule.SucceededCount)
		}
		wanted := parseIndexes(*rule.SucceededIndexes)
		if rule.SucceededCount == nil {
			return completed.IsSuperset(wanted)
		}
		return completed.Intersection(wanted).Len() >= int(*rule.SucceededCount)
	})
}

// restarts returns how often the containers of the unfinished pods have been restarted.
func (s *jobSync) restarts() (n int32) {
	for _, p := range s.pods {
		if !workload.IsTerminal(p) {
			n += restartsOf(p)
		}
	}
	return n
}

// failsIndex reports whether a failed pod that is not ignored is the last attempt for its index.
func (s *jobSync) failsIndex(p *corev1.Pod) bool {
	limit := s.job.Spec.BackoffLimitPerIndex
	return limit != nil && (s.actionFor(p) == batchv1.PodFailurePolicyActionFailIndex || earlierFailures(p) >= int(*limit))
}

func earlierFailures(p *corev1.Pod) int {
	n, _ := strconv.Atoi(p.Annotations[batchv1.JobIndexFailureCountAnnotation]) // a copy has none
	return n
}

// findUnreplaced finds the last failed pod of each index that awaits a replacement. With a backoffLimitPerIndex, only such a
// pod stores the failures of its index, so it is not counted before the replacement exists.
func (s *jobSync) findUnreplaced() {
	s.unreplaced = map[int]*corev1.Pod{}
	if s.job.Spec.BackoffLimitPerIndex == nil {
		return
	}
	settled := s.completed.Union(s.lostIndexes)
	for _, p := range s.active {
		settled.Insert(indexOf(p))
	}
	for _, p := range s.pods {
		if p.Status.Phase == corev1.PodFailed && s.isUncounted(p) && !settled.Has(indexOf(p)) {
			s.unreplaced[indexOf(p)] = p
		}
	}
}

// passOnFailureCount stores the failures of an index in the template of its next pod.
func (s *jobSync) passOnFailureCount(template *corev1.PodTemplateSpec, index int) {
	failed := s.unreplaced[index]
	if failed == nil {
		return
	}
	failures := earlierFailures(failed)
	if s.actionFor(failed) != batchv1.PodFailurePolicyActionIgnore {
		failures++
	}
	metav1.SetMetaDataAnnotation(&template.ObjectMeta, batchv1.JobIndexFailureCountAnnotation, strconv.Itoa(failures))
}
