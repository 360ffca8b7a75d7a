package simulation

import (
	"cmp"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/workload"
)

// jobSync is one sync of the Job controller model.
type jobSync struct {
	*jobController
	job  *batchv1.Job
	pods []*corev1.Pod

	active                 []*corev1.Pod
	terminating            int32
	succeeded, failed      int32
	completed, lostIndexes sets.Set[int]
	unreplaced             map[int]*corev1.Pod // see findUnreplaced
	decision               *batchv1.JobCondition
}

// sync reports whether it has finished the Job.
func (s *jobSync) sync() bool {
	status := &s.job.Status
	status.UncountedTerminatedPods = cmp.Or(status.UncountedTerminatedPods, &batchv1.UncountedTerminatedPods{})
	s.countPods()
	s.findUnreplaced()
	if status.StartTime == nil && !*s.job.Spec.Suspend {
		status.StartTime = new(metav1.Now().Rfc3339Copy())
	}
	if s.missedPod && (s.expectsUntil == 0 || s.world.now < s.expectsUntil) {
		status.Active, status.Terminating = int32(len(s.active)), new(s.terminating)
		return s.record()
	}
	if s.decision = s.decide(); s.decision != nil {
		for _, p := range s.active {
			s.podOf(p).stopped = slices.Contains(protocol.FailReasons, s.decision.Reason)
			s.podOf(p).delete("kube")
		}
		s.terminating, s.active = s.terminating+int32(len(s.active)), nil
	} else {
		s.managePods()
		s.completeOrSuspend()
	}
	status.Active, status.Terminating = int32(len(s.active)), new(s.terminating)
	return s.record()
}

func (s *jobSync) isUncounted(p *corev1.Pod) bool {
	listed := s.job.Status.UncountedTerminatedPods
	return len(p.Finalizers) > 0 && !slices.Contains(listed.Succeeded, p.UID) && !slices.Contains(listed.Failed, p.UID)
}

func (s *jobSync) countPods() {
	status := &s.job.Status
	s.succeeded = status.Succeeded + int32(len(status.UncountedTerminatedPods.Succeeded))
	s.failed = status.Failed + int32(len(status.UncountedTerminatedPods.Failed))
	s.completed, s.lostIndexes = parseIndexes(status.CompletedIndexes), parseIndexes(ptr.Deref(status.FailedIndexes, ""))
	for _, p := range s.pods {
		switch {
		case !workload.IsTerminal(p) && p.DeletionTimestamp == nil:
			s.active = append(s.active, p)
		case !workload.IsTerminal(p):
			s.terminating++
		case !s.isUncounted(p):
		case p.Status.Phase == corev1.PodSucceeded:
			s.succeeded++
			s.completed.Insert(indexOf(p))
		case s.actionFor(p) != batchv1.PodFailurePolicyActionIgnore:
			s.failed++
			if s.failsIndex(p) {
				s.lostIndexes.Insert(indexOf(p))
			}
			fallthrough
		default:
			s.retryAt = s.world.now + cmp.Or(s.pace.backoff, podFailureBackoff)
		}
	}
	if isIndexed(s.job) {
		s.succeeded, s.lostIndexes = int32(s.completed.Len()), s.lostIndexes.Difference(s.completed)
	}
}

func (s *jobSync) decide() *batchv1.JobCondition {
	for _, c := range s.job.Status.Conditions {
		if c.Type == batchv1.JobSuccessCriteriaMet || c.Type == batchv1.JobFailureTarget {
			return &c
		}
	}
	spec := &s.job.Spec
	switch {
	case slices.ContainsFunc(s.pods, func(p *corev1.Pod) bool { // including the pods that it no longer tracks
		return p.Status.Phase == corev1.PodFailed && s.actionFor(p) == batchv1.PodFailurePolicyActionFailJob
	}):
		return s.addCondition(batchv1.JobFailureTarget, batchv1.JobReasonPodFailurePolicy)
	case s.failed > *spec.BackoffLimit, s.restarts() >= max(*spec.BackoffLimit, 1):
		return s.addCondition(batchv1.JobFailureTarget, batchv1.JobReasonBackoffLimitExceeded)
	case s.isPastDeadline():
		return s.addCondition(batchv1.JobFailureTarget, batchv1.JobReasonDeadlineExceeded)
	case spec.MaxFailedIndexes != nil && s.lostIndexes.Len() > int(*spec.MaxFailedIndexes):
		return s.addCondition(batchv1.JobFailureTarget, batchv1.JobReasonMaxFailedIndexesExceeded)
	case s.lostIndexes.Len() > 0 && s.lostIndexes.Len()+s.completed.Len() >= int(*spec.Completions):
		return s.addCondition(batchv1.JobFailureTarget, batchv1.JobReasonFailedIndexes)
	case meetsSuccessPolicy(spec.SuccessPolicy, s.completed):
		return s.addCondition(batchv1.JobSuccessCriteriaMet, batchv1.JobReasonSuccessPolicy)
	}
	return nil
}

// isPastDeadline reports whether the Job has exceeded its activeDeadlineSeconds. Otherwise it schedules a sync for then.
func (s *jobSync) isPastDeadline() bool {
	seconds := s.job.Spec.ActiveDeadlineSeconds
	if seconds == nil || *s.job.Spec.Suspend {
		return false
	}
	left := time.Duration(*seconds)*time.Second - time.Since(s.job.Status.StartTime.Time)
	if left > 0 {
		s.syncAt(s.world.now + left)
	}
	return left <= 0
}

func (s *jobSync) addCondition(kind batchv1.JobConditionType, reason string) *batchv1.JobCondition {
	c := batchv1.JobCondition{Type: kind, Status: corev1.ConditionTrue, Reason: reason, LastTransitionTime: metav1.Now().Rfc3339Copy()}
	s.job.Status.Conditions = append(s.job.Status.Conditions, c)
	return &c
}

func (s *jobSync) wantActive() int {
	switch spec := &s.job.Spec; {
	case *spec.Suspend:
		return 0
	case spec.Completions != nil:
		return int(max(min(*spec.Parallelism, *spec.Completions-s.succeeded), 0))
	case s.succeeded > 0:
		return len(s.active)
	default:
		return int(*spec.Parallelism)
	}
}

// managePods removes excess pods, which are then never counted, or creates missing ones.
func (s *jobSync) managePods() {
	want := s.wantActive()
	if len(s.active) > want {
		for len(s.active) > want && s.untrack(s.active[len(s.active)-1]) {
			excess := s.podOf(s.active[len(s.active)-1])
			excess.discarded = true
			excess.stopped = *s.job.Spec.Suspend
			excess.delete("kube")
			s.active, s.terminating = s.active[:len(s.active)-1], s.terminating+1
		}
		return
	}
	if s.rejectsPods {
		return
	}
	missing := want - len(s.active) - int(s.terminating)
	if missing > 0 && s.world.now < s.retryAt && s.job.Spec.BackoffLimitPerIndex == nil {
		s.syncAt(s.retryAt)
		return
	}
	if missing > 0 && !s.admits() {
		return
	}
	for index := 0; missing > 0 && (!isIndexed(s.job) || index < int(*s.job.Spec.Completions)); index++ {
		inUse := func(p *corev1.Pod) bool { return !workload.IsTerminal(p) && indexOf(p) == index }
		if isIndexed(s.job) && (s.completed.Has(index) || s.lostIndexes.Has(index) || slices.ContainsFunc(s.pods, inUse)) {
			continue
		}
		template := s.job.Spec.Template.DeepCopy()
		template.Finalizers = []string{batchv1.JobTrackingFinalizer}
		s.passOnFailureCount(template, index)
		created := s.createPod(template, index)
		s.active, missing = append(s.active, created.stored), missing-1
		s.run(created)
		if missing > 0 {
			s.world.sleep(s.world.randomDuration(50 * time.Millisecond))
		}
	}
}

func (s *jobSync) completeOrSuspend() {
	status, suspend := &s.job.Status, *s.job.Spec.Suspend
	switch {
	case len(s.active) == 0 && s.succeeded >= ptr.Deref(s.job.Spec.Completions, 1):
		s.decision = s.addCondition(batchv1.JobSuccessCriteriaMet, batchv1.JobReasonCompletionsReached)
	case suspend == workload.HasCondition(s.job, batchv1.JobSuspended):
	case !suspend: // the gate drops the condition instead of storing it as False
		status.Conditions = slices.DeleteFunc(status.Conditions, func(c batchv1.JobCondition) bool { return c.Type == batchv1.JobSuspended })
	default:
		s.addCondition(batchv1.JobSuspended, "JobSuspended")
		if !s.world.keepsStartTime {
			status.StartTime = nil
		}
	}
}

// record lists the ended pods in the status, removes their finalizers, counts them, and finishes the Job.
func (s *jobSync) record() bool {
	status := &s.job.Status
	status.Ready = new(s.countReady())
	ended := s.listEndedPods()
	if isIndexed(s.job) {
		status.Succeeded, status.CompletedIndexes = s.succeeded, formatIndexes(s.completed)
	}
	if s.job.Spec.BackoffLimitPerIndex != nil {
		status.FailedIndexes = new(formatIndexes(s.lostIndexes))
	}
	if !s.store() {
		return false
	}
	for _, p := range ended {
		s.podOf(p).counted = s.podOf(p).counted || p.Status.Phase == corev1.PodSucceeded
		s.untrack(p)
	}
	status = &s.job.Status
	listed := status.UncountedTerminatedPods
	status.Succeeded, status.Failed = status.Succeeded+s.dropUntracked(&listed.Succeeded), status.Failed+s.dropUntracked(&listed.Failed)
	// The API server rejects a finished Job without a start time.
	finished := s.decision != nil && len(listed.Succeeded)+len(listed.Failed) == 0 && s.terminating == 0 && status.StartTime != nil
	if finished {
		final := map[batchv1.JobConditionType]batchv1.JobConditionType{batchv1.JobFailureTarget: batchv1.JobFailed, batchv1.JobSuccessCriteriaMet: batchv1.JobComplete}
		s.addCondition(final[s.decision.Type], s.decision.Reason)
	}
	s.world.sleep(s.world.randomDuration(10 * time.Millisecond))
	return s.store() && finished
}

// countReady counts the active pods that the snapshot shows as running.
func (s *jobSync) countReady() (ready int32) {
	for _, p := range s.active {
		if p.Status.Phase == corev1.PodRunning && !isRestarting(p) && slices.Contains(s.pods, p) {
			ready++
		}
	}
	return ready
}

func (s *jobSync) listEndedPods() (ended []*corev1.Pod) {
	listed := s.job.Status.UncountedTerminatedPods
	for _, p := range s.pods {
		isOver := workload.IsTerminal(p) && s.unreplaced[indexOf(p)] != p
		if len(p.Finalizers) == 0 || !isOver && s.decision == nil {
			continue
		}
		ended = append(ended, p)
		switch {
		case !s.isUncounted(p):
		case p.Status.Phase == corev1.PodSucceeded:
			if !isIndexed(s.job) {
				listed.Succeeded = append(listed.Succeeded, p.UID)
			}
		case p.Status.Phase != corev1.PodFailed && s.decision.Type == batchv1.JobSuccessCriteriaMet:
		case s.actionFor(p) != batchv1.PodFailurePolicyActionIgnore:
			listed.Failed = append(listed.Failed, p.UID)
		}
	}
	return ended
}

// dropUntracked removes the pods without a finalizer from a list, and returns their number.
func (s *jobSync) dropUntracked(list *[]types.UID) int32 {
	before := len(*list)
	*list = slices.DeleteFunc(*list, func(uid types.UID) bool {
		return !slices.ContainsFunc(s.snapshot(), func(p *corev1.Pod) bool { return p.UID == uid && len(p.Finalizers) > 0 })
	})
	return int32(before - len(*list))
}

func (s *jobSync) store() bool {
	stored, err := s.update("kube", s.throughGate(s.job), true)
	if err == nil {
		s.job = clone(stored.(*batchv1.Job))
	}
	return err == nil
}
