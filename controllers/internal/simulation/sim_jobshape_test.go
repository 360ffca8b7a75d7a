package simulation

import (
	"math"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// jobShape describes a Job's spec and the behavior of its pods. The zero value is one pod that succeeds.
type jobShape struct {
	parallelism, completions int32 // default to 1
	workQueue                bool  // no completions
	indexed                  bool
	backoffLimit             int32
	deadlineSeconds          int64 // activeDeadlineSeconds
	restartsOnFailure        bool  // restartPolicy: OnFailure
	expires                  bool  // ttlSecondsAfterFinished: 0

	// successIndexes and successCount each add a rule to a successPolicy. countedIndexes limits the second to those indexes.
	successIndexes string
	successCount   int32
	countedIndexes string

	failsIndexes      bool // it has a backoffLimitPerIndex, which is indexRetries
	indexRetries      int32
	failsAtFirstIndex bool // maxFailedIndexes: 0

	ignoresDisruptions   bool // an Ignore rule for DisruptionTarget
	failsOnExitOne       bool // a FailJob rule for only exit code 1
	failsIndexOnExitCode bool // a FailIndex rule for any exit code but 42
	failsOnExitCode      bool // a FailJob rule for any exit code but 42

	failures int // how many of its first pods exit with code 1
	// quickAfterToken, unless it is zero, makes the work of a pod with a greater token take a second.
	quickAfterToken int64
	trapsSignal     bool          // its pods exit with code 0 after SIGTERM
	sidecarStop     time.Duration // see container
	hasSidecar      bool          // admission adds a native sidecar to the Job, which runs while a pod is pending
	adopted         bool          // the gate missed it, so its pod template lacks the gate's marks
}

// By default, a simulated Job has no retries, so a revocation fails it. Either of these makes it start again instead.
var withRetry = jobShape{backoffLimit: 1}

const requeue = v1alpha1.MaxHoldRequeue

func (s jobShape) spec() batchv1.JobSpec {
	spec := batchv1.JobSpec{
		Parallelism: new(max(s.parallelism, 1)), Completions: new(max(s.completions, 1)), BackoffLimit: new(s.backoffLimit),
		PodReplacementPolicy: new(batchv1.Failed), Suspend: new(true), ActiveDeadlineSeconds: nonZero(s.deadlineSeconds),
		SuccessPolicy: s.successPolicy(), PodFailurePolicy: s.podFailurePolicy(),
	}
	if s.workQueue {
		spec.Completions = nil
	}
	if s.indexed {
		spec.CompletionMode = new(batchv1.IndexedCompletion)
	}
	if s.failsIndexes {
		spec.BackoffLimitPerIndex = new(s.indexRetries)
		spec.BackoffLimit = new(int32(math.MaxInt32))
	}
	if s.failsAtFirstIndex {
		spec.MaxFailedIndexes = new(int32(0))
	}
	if s.restartsOnFailure {
		spec.Template.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
	}
	if s.expires {
		spec.TTLSecondsAfterFinished = new(int32(0))
	}
	return spec
}

func (s jobShape) successPolicy() *batchv1.SuccessPolicy {
	var rules []batchv1.SuccessPolicyRule
	if s.successIndexes != "" {
		rules = append(rules, batchv1.SuccessPolicyRule{SucceededIndexes: new(s.successIndexes)})
	}
	if s.successCount > 0 {
		rules = append(rules, batchv1.SuccessPolicyRule{SucceededCount: new(s.successCount), SucceededIndexes: nonZero(s.countedIndexes)})
	}
	if rules == nil {
		return nil
	}
	return &batchv1.SuccessPolicy{Rules: rules}
}

func (s jobShape) podFailurePolicy() *batchv1.PodFailurePolicy {
	var rules []batchv1.PodFailurePolicyRule
	onExitCode := func(action batchv1.PodFailurePolicyAction, operator batchv1.PodFailurePolicyOnExitCodesOperator, code int32) {
		codes := &batchv1.PodFailurePolicyOnExitCodesRequirement{Operator: operator, Values: []int32{code}}
		rules = append(rules, batchv1.PodFailurePolicyRule{Action: action, OnExitCodes: codes})
	}
	if s.ignoresDisruptions {
		rules = append(rules, batchv1.PodFailurePolicyRule{
			Action:          batchv1.PodFailurePolicyActionIgnore,
			OnPodConditions: []batchv1.PodFailurePolicyOnPodConditionsPattern{{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue}},
		})
	}
	if s.failsOnExitOne {
		onExitCode(batchv1.PodFailurePolicyActionFailJob, batchv1.PodFailurePolicyOnExitCodesOpIn, 1)
	}
	if s.failsIndexOnExitCode {
		onExitCode(batchv1.PodFailurePolicyActionFailIndex, batchv1.PodFailurePolicyOnExitCodesOpNotIn, 42)
	}
	if s.failsOnExitCode {
		onExitCode(batchv1.PodFailurePolicyActionFailJob, batchv1.PodFailurePolicyOnExitCodesOpNotIn, 42)
	}
	if rules == nil {
		return nil
	}
	return &batchv1.PodFailurePolicy{Rules: rules}
}

// hasRetries reports whether the Job's author allows a second attempt.
func (s jobShape) hasRetries() bool {
	if s.failsIndexes {
		return s.indexRetries > 0
	}
	return s.backoffLimit > 0
}
