package workload_test

import (
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/internal/workload"
)

func jobWithSuccessPolicy(completed string, rules ...batchv1.SuccessPolicyRule) *batchv1.Job {
	job := startedJob(new(int32(100_000)), batchv1.JobStatus{Active: 2, CompletedIndexes: completed})
	job.Spec.CompletionMode = new(batchv1.IndexedCompletion)
	job.Spec.SuccessPolicy = &batchv1.SuccessPolicy{Rules: rules}
	return job
}

// A Job is about to complete if its counted and uncounted indexes together meet a rule of its successPolicy.
func TestSuccessPolicy_UncountedIndexes(t *testing.T) {
	all := func(indexes string) batchv1.SuccessPolicyRule {
		return batchv1.SuccessPolicyRule{SucceededIndexes: &indexes}
	}
	some := func(n int32, indexes string) batchv1.SuccessPolicyRule {
		return batchv1.SuccessPolicyRule{SucceededIndexes: &indexes, SucceededCount: &n}
	}
	count := func(n int32) batchv1.SuccessPolicyRule { return batchv1.SuccessPolicyRule{SucceededCount: &n} }
	type rules = []batchv1.SuccessPolicyRule
	for name, c := range map[string]struct {
		rules                rules
		completed, uncounted string
		completing           bool
	}{
		"the leader":                {rules: rules{all("0")}, uncounted: "0", completing: true},
		"a worker":                  {rules: rules{all("0")}, uncounted: "1"},
		"the gaps of a range":       {rules: rules{all("1-6,9")}, completed: "0-2,4-5,7-9", uncounted: "6 3", completing: true},
		"one gap remains":           {rules: rules{all("1-6,9")}, completed: "0-2,4-5,7-9", uncounted: "3"},
		"enough":                    {rules: rules{count(4)}, completed: "2-4", uncounted: "0", completing: true},
		"one too few":               {rules: rules{count(5)}, completed: "2-4", uncounted: "0"},
		"a counted index again":     {rules: rules{count(5)}, completed: "2-4", uncounted: "0 3"},
		"enough of some":            {rules: rules{some(2, "0,3-9")}, completed: "1-3", uncounted: "0", completing: true},
		"enough, but not of those":  {rules: rules{some(2, "0,3-9")}, completed: "1-3", uncounted: "10"},
		"the second rule":           {rules: rules{all("0"), count(2)}, uncounted: "5 7", completing: true},
		"half of each of two rules": {rules: rules{all("0-1"), all("2-3")}, uncounted: "1 2"},
	} {
		job := jobWithSuccessPolicy(c.completed, c.rules...)
		var pods []corev1.Pod
		for index := range strings.FieldsSeq(c.uncounted) {
			pods = append(pods, succeededPod(job, index))
		}
		if got := workload.StateOf(job, pods...).Completing; got != c.completing {
			t.Errorf("%s: Completing is %t", name, got)
		}
	}
}

// The cost of a rule does not depend on the length of its ranges.
func TestSuccessPolicy_RangeIsNotExpanded(t *testing.T) {
	allocations := func(last string) float64 {
		job := jobWithSuccessPolicy("1-"+last, batchv1.SuccessPolicyRule{SucceededIndexes: new("0-" + last)})
		pod := succeededPod(job, "0")
		return testing.AllocsPerRun(3, func() {
			if !workload.StateOf(job, pod).Completing {
				t.Errorf("the range 0-%s is not complete", last)
			}
		})
	}
	if short, long := allocations("2"), allocations("99998"); long > short {
		t.Errorf("a long range needs %v allocations, and a short one %v", long, short)
	}
}
