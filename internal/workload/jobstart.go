package workload

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// MaxPodBackoff is the longest time for which the Job controller delays the replacement of a failed pod.
const MaxPodBackoff = 10 * time.Minute

// ShowsWork reports whether a Job's status alone proves that it has started a regular container.
func ShowsWork(job *batchv1.Job) bool {
	return ptr.Deref(job.Status.Ready, 0) > 0 || Successes(job) > 0
}

// CountedPods returns the number of ended pods that a Job's status records.
func CountedPods(job *batchv1.Job) int {
	return int(Successes(job) + Failures(job))
}

// CountedPodsInHold returns the part of CountedPods that may belong to the Job's current hold.
func CountedPodsInHold(job *batchv1.Job) int {
	earlier, _ := strconv.Atoi(job.Annotations[v1alpha1.EarlierPodsAnnotation]) // without it, every pod counts
	return CountedPods(job) - max(earlier, 0)
}

// HasLostPod reports whether a Job is marked as having lost a pod under its current hold.
func HasLostPod(job *batchv1.Job) bool {
	token := job.Annotations[v1alpha1.LostPodAnnotation]
	return token != "" && token == job.Spec.Template.Annotations[v1alpha1.TokenAnnotation]
}

// WatchedStart is what an observer has seen of a hold that no pod may record. Its times are on the control plane's clock.
type WatchedStart struct {
	// Now is the current time, and Since is when the observer first saw the hold.
	Now, Since time.Time
	// Restarted is when the Job last lost a pod, or was last released from a gate or a parallelism of zero. It can be zero.
	Restarted time.Time
	// MayHaveWorked reports whether the Job has had a ready pod, or has lost one that may have been running.
	MayHaveWorked bool
}

// StartLimitsOf returns the limits of a holder. locks has the specs of all its locks, beginning with the one to decide.
func StartLimitsOf(job *batchv1.Job, locks []v1alpha1.DistLockSpec) protocol.StartLimits {
	deadline := min(ptr.Deref(job.Spec.ActiveDeadlineSeconds, 0), math.MaxInt32) // a greater value could overflow a Duration
	return protocol.StartLimits{Lock: locks[0], OtherLocks: locks[1:], ActiveDeadline: time.Duration(deadline) * time.Second}
}

// JobPods is what a whole Job's pods show of its start.
type JobPods struct {
	job                      *batchv1.Job
	current                  []*corev1.Pod
	endedInHold              int
	hasWorked, hasRunInit    bool
	lastProgress, backoffEnd time.Time
}

// PodsOf returns the JobPods of a whole Job from all its pods.
func PodsOf(job *batchv1.Job, pods ...corev1.Pod) *JobPods {
	p := &JobPods{job: job}
	for i := range pods {
		p.add(&pods[i])
	}
	return p
}

func (p *JobPods) add(pod *corev1.Pod) {
	inHold := pod.Annotations[v1alpha1.TokenAnnotation] == p.job.Spec.Template.Annotations[v1alpha1.TokenAnnotation]
	p.hasWorked = p.hasWorked || (inHold && hasStartedWork(pod))
	p.hasRunInit = p.hasRunInit || (inHold && hasRunInitContainer(pod))
	p.lastProgress = latest(p.lastProgress, lastProgress(pod))
	switch {
	case !IsTerminal(pod):
		p.current = append(p.current, pod)
	case inHold:
		p.endedInHold++
	}
	if pod.Status.Phase == corev1.PodFailed {
		p.backoffEnd = latest(p.backoffEnd, lastProgress(pod).Add(MaxPodBackoff))
	}
}

// LastProgress returns when a pod was last created, or last ran a container. It is zero without pods.
func (p *JobPods) LastProgress() time.Time { return p.lastProgress }

// MayHaveRun reports whether a container other than a native sidecar may have run under the Job's latest hold.
func (p *JobPods) MayHaveRun() bool {
	return p.hasWorked || p.hasRunInit || p.hasLostPod() || ptr.Deref(p.job.Status.Ready, 0) > 0
}

func (p *JobPods) hasLostPod() bool {
	return CountedPodsInHold(p.job) > p.endedInHold || HasLostPod(p.job)
}

// UnseenRestart returns the latest WatchedStart.Restarted that an observer can have missed, if it has been watching since
// a given time. It returns zero if the Job and its pods rule that out.
func (p *JobPods) UnseenRestart(since time.Time) time.Time {
	// Only the replacement of a Job's single pod is sure to be newer than the loss.
	if IsParallel(p.job) && (p.hasLostPod() || IgnoresPods(p.job)) {
		return since
	}
	last := scaledBy(p.job, since)
	for _, pod := range p.current {
		if slices.ContainsFunc(pod.Status.Conditions, isUnscheduled) { // it may have lost its scheduling gates at any time
			return since
		}
		last = latest(last, PlacedAt(pod))
	}
	if last.After(since) {
		return since
	}
	return last
}

func isUnscheduled(c corev1.PodCondition) bool {
	return c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse
}

// scaledBy returns a time after which a whole Job's parallelism has not changed, or fallback if its managed fields don't
// show one.
func scaledBy(job *batchv1.Job, fallback time.Time) (last time.Time) {
	const createdAndResumed = 2
	if job.Generation <= createdAndResumed {
		return last
	}
	for _, m := range job.ManagedFields {
		if m.Time != nil && managedAt(m, "f:spec", "f:parallelism") != nil {
			last = latest(last, m.Time.Add(time.Second)) // it is truncated
		}
	}
	return cmp.Or(last, fallback)
}

// Start describes the start of the Job.
func (p *JobPods) Start(watched WatchedStart) protocol.StartingPods {
	job, current := p.job, p.current
	start := protocol.StartingPods{HasWorked: p.hasWorked || ptr.Deref(job.Status.Ready, 0) > 0, Since: latest(watched.Restarted, p.lastProgress)}
	for _, pod := range current {
		start.Placed = latest(start.Placed, PlacedAt(pod))
	}
	lostPod := p.hasLostPod()
	start.MayHaveWorked = start.HasWorked || lostPod || watched.MayHaveWorked
	start.Fault, start.Detail = faultOf(job, current)
	start.FailsIfRevoked = failsIfSuspended(job, current) || StateOf(job).Stopped // admission rejects its updates
	if len(current) > 0 {
		return start
	}

	// A pod that is gone has left no time behind. Under an Ignore rule, it has not even left a count.
	start.SinceIsObserved = lostPod || IgnoresPods(job)
	observed := latest(watched.Since, watched.Restarted)
	switch {
	case job.Status.Active > 0: // the Job controller has yet to notice
		start.Since = watched.Now
	case start.SinceIsObserved && start.MayHaveWorked:
		start.Since = observed.Add(MaxPodBackoff)
	case start.SinceIsObserved:
		start.Since = observed
	}
	start.Since = latest(start.Since, p.backoffEnd)
	return start
}

// faultOf judges a Job by its pods that have not ended.
func faultOf(job *batchv1.Job, pods []*corev1.Pod) (fault protocol.Fault, detail string) {
	switch {
	case IsScaledToZero(job):
		return protocol.NoFault, ""
	case len(pods) == 0:
		return protocol.Broken, NoPod
	case slices.ContainsFunc(pods, isUnderway):
		return protocol.NoFault, ""
	}
	for _, pod := range pods {
		if BlockedContainer(pod) != nil {
			return protocol.Broken, StartFailureOf(pod).Detail
		}
		detail = cmp.Or(detail, Obstacle(pod))
	}
	return protocol.Slow, detail
}

// NoPod is the detail of a Job that should have a pod, and has none.
const NoPod = "no pod was created"

// BlockedContainer returns the state behind a pod's image or configuration failure, or nil if it has none.
func BlockedContainer(pod *corev1.Pod) *corev1.ContainerStateWaiting {
	cause := StartFailureOf(pod).Cause
	if !cause.blocksContainer() {
		return nil
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if c.State.Waiting != nil && waitingCauses[c.State.Waiting.Reason] == cause {
			return c.State.Waiting
		}
	}
	return nil
}

// lastProgress returns when a pod was created, or last ran a container other than a native sidecar.
func lastProgress(pod *corev1.Pod) time.Time {
	last := pod.CreationTimestamp.Time
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if exit := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated); exit != nil && !isSidecar(pod, c.Name) {
			last = latest(last, exit.FinishedAt.Time)
		}
	}
	for _, c := range pod.Status.Conditions {
		if IsTerminal(pod) { // a pod on a lost node ends without an exit
			last = latest(last, c.LastTransitionTime.Time)
		}
	}
	return last.Add(time.Second) // it is truncated
}

// PlacedAt returns when a pod got its node, or the zero time.
func PlacedAt(pod *corev1.Pod) time.Time {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionTrue {
			return c.LastTransitionTime.Add(time.Second) // it is truncated
		}
	}
	return time.Time{}
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// The kubelet reports this reason and exit code for a container that was still waiting when its pod was deleted.
const (
	neverRanReason = "ContainerStatusUnknown"
	neverRanCode   = 137
)

func hasStartedWork(pod *corev1.Pod) bool {
	if pod.Status.Phase == corev1.PodRunning || pod.Status.Phase == corev1.PodSucceeded {
		return true
	}
	return slices.ContainsFunc(pod.Status.ContainerStatuses, hasRun)
}

func hasRunInitContainer(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.InitContainerStatuses, func(c corev1.ContainerStatus) bool {
		return hasRun(c) && !isSidecar(pod, c.Name)
	})
}

func hasRun(c corev1.ContainerStatus) bool {
	exited := c.State.Terminated != nil && c.State.Terminated.Reason != neverRanReason
	return exited || isRunning(c) || c.LastTerminationState.Terminated != nil
}

func isRunning(c corev1.ContainerStatus) bool { return c.State.Running != nil }

// isUnderway reports whether a pod is running any container but a native sidecar, or only waits for the kubelet to restart
// one. A pod with scheduling gates counts too, because it would lose its place in another queue, such as Kueue's.
func isUnderway(pod *corev1.Pod) bool {
	runsInitContainer := slices.ContainsFunc(pod.Status.InitContainerStatuses, func(c corev1.ContainerStatus) bool {
		return isRunning(c) && !isSidecar(pod, c.Name)
	})
	runsContainer := runsInitContainer || slices.ContainsFunc(pod.Status.ContainerStatuses, isRunning)
	hasStarted := hasStartedWork(pod) && BlockedContainer(pod) == nil
	return runsContainer || hasStarted || len(pod.Spec.SchedulingGates) > 0
}

// IsWorking reports whether a pod is running or restarting a container other than a native sidecar, and has no image or
// configuration error.
func IsWorking(pod corev1.Pod) bool {
	return !IsTerminal(&pod) && isUnderway(&pod) && len(pod.Spec.SchedulingGates) == 0 && BlockedContainer(&pod) == nil
}

func isSidecar(pod *corev1.Pod, name string) bool {
	return slices.ContainsFunc(pod.Spec.InitContainers, func(c corev1.Container) bool {
		return c.Name == name && ptr.Deref(c.RestartPolicy, "") == corev1.ContainerRestartPolicyAlways
	})
}

func failureRules(job *batchv1.Job) []batchv1.PodFailurePolicyRule {
	return ptr.Deref(job.Spec.PodFailurePolicy, batchv1.PodFailurePolicy{}).Rules
}

// IgnoresPods reports whether a Job has an Ignore rule, under which it can lose a pod without counting it.
func IgnoresPods(job *batchv1.Job) bool {
	return slices.ContainsFunc(failureRules(job), func(rule batchv1.PodFailurePolicyRule) bool {
		return rule.Action == batchv1.PodFailurePolicyActionIgnore
	})
}

// failsIfSuspended reports whether a FailJob rule can match one of the pods that a suspension deletes.
func failsIfSuspended(job *batchv1.Job, pods []*corev1.Pod) bool {
	for _, rule := range failureRules(job) {
		matches := func(pod *corev1.Pod) bool { return mayMatchDeleted(rule, pod) }
		if rule.Action == batchv1.PodFailurePolicyActionFailJob && slices.ContainsFunc(pods, matches) {
			return true
		}
	}
	return false
}

func mayMatchDeleted(rule batchv1.PodFailurePolicyRule, pod *corev1.Pod) bool {
	if codes := rule.OnExitCodes; codes != nil {
		matchesWaiting := slices.Contains(codes.Values, neverRanCode) == (codes.Operator == batchv1.PodFailurePolicyOnExitCodesOpIn)
		return matchesWaiting || slices.ContainsFunc(pod.Status.InitContainerStatuses, func(sidecar corev1.ContainerStatus) bool {
			return isRunning(sidecar) && ptr.Deref(codes.ContainerName, sidecar.Name) == sidecar.Name // its exit code is unknown
		})
	}
	return slices.ContainsFunc(rule.OnPodConditions, func(wanted batchv1.PodFailurePolicyOnPodConditionsPattern) bool {
		return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == wanted.Type })
	})
}
