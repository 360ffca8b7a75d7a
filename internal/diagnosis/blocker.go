// Package diagnosis explains the state of a lock: its queue, what blocks it, and what needs attention.
// Events, metrics, the kubectl plugin and the web UI all take their answers from here. It does no I/O.
//
// Its results are only shown or recorded: no decision about a lock, a Job or a claim depends on them. A fact that a
// decision needs belongs in package lockclaim, protocol or workload.
package diagnosis

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
	"github.com/distlock-dev/distlock/internal/workload"
)

// Reason is what the next waiter is waiting for. It is the reason label of distlock_waiting_for.
type Reason string

// The values of Reason.
const (
	ForHolder   Reason = "holder"   // the holder is working
	ForStart    Reason = "start"    // the holder's Job has no running pod
	ForPods     Reason = "pods"     // pods have yet to terminate
	ForLatePods Reason = "latePods" // a deleted Job might still get a pod
	ForClaim    Reason = "claim"    // a revoked claim has yet to be deleted
	ForCooldown Reason = "opening"  // the lock is in cooldown
	ForRepair   Reason = "repair"   // the lock is being deleted, or has no token left
	ForHub      Reason = "hub"      // the hub has yet to grant the lock
	ForPause    Reason = "pause"    // the lock is paused
)

// Grace is how long a blocker must last to be reported. Most pods start and terminate sooner.
const Grace = 10 * time.Second

// Blocker is what keeps the next waiter from acquiring a lock.
type Blocker struct {
	Reason Reason
	// Hold is the hold in question, if any.
	Hold v1alpha1.Hold
	// Detail says what is unusual. It is empty if the holder is simply working.
	Detail string
	// Remedy says what to do if the blocker persists. It is empty if waiting is enough.
	Remedy string
	// Lasts is a lower bound of its total duration.
	Lasts time.Duration
	// NormalFor is how long it can last while Kubernetes continues the Job by itself, as in a backoff or while a node is
	// being added. Until then it is only described: it gets no warning, no forecast and no remedy.
	NormalFor time.Duration
	// Stalled reports whether the holder's Job is waiting for the Job controller to process it.
	Stalled bool
}

// Indefinitely is the NormalFor of a blocker that is never a problem.
const Indefinitely time.Duration = math.MaxInt64

// podCreationTime is how long the Job controller can take to create a pod that is due.
const podCreationTime = time.Minute

// IsNormal reports whether Kubernetes can be expected to continue the holder's Job.
func (b Blocker) IsNormal() bool { return b.NormalFor > 0 && b.Lasts < b.NormalFor }

// MostUrgent returns the first of the blockers that are normal for the shortest time. Without any, the holder is working.
func MostUrgent(blockers []Blocker) Blocker {
	if len(blockers) == 0 {
		return Blocker{Reason: ForHolder}
	}
	return slices.MinFunc(blockers, func(a, b Blocker) int { return cmp.Compare(a.rank(), b.rank()) })
}

// rank orders blockers, the most urgent first. On a busy semaphore, some holder is always waiting for the Job controller,
// which must not hide a holder whose next pod is overdue. Neither must a pause hide a Job that is running during it.
func (b Blocker) rank() time.Duration {
	switch {
	case b.Stalled && b.IsNormal():
		return Indefinitely - 1
	case b.Reason == ForPause:
		return Indefinitely - 2
	}
	return b.NormalFor
}

// WithRejection appends to the Detail of a Job without a pod why the last attempt to create one has failed, if it has.
func (b Blocker) WithRejection(job *batchv1.Job, why string) Blocker {
	if why == "" || workload.IsScaledToZero(job) {
		return b
	}
	b.Detail += why
	mayHaveFilledQuota := workload.IsParallel(job) && hasHadPod(job) // with its own pods, which have ended since
	if !mayHaveFilledQuota {
		b.NormalFor = 0
	}
	return b
}

func hasHadPod(job *batchv1.Job) bool {
	return workload.CountedPods(job) > 0 || workload.HasLostPod(job)
}

// Key identifies a blocker across changes of its Detail. It is empty if nothing is unusual.
func (b Blocker) Key() string {
	if b.Detail == "" {
		return ""
	}
	return fmt.Sprintf("%s %d %s %t %d", b.Reason, b.Hold.FencingToken, b.Hold.Owner, b.Stalled, b.NormalFor)
}

// Holder is what was observed of a hold.
type Holder struct {
	v1alpha1.Hold
	Lock types.NamespacedName
	// Held is the age of the hold.
	Held time.Duration
	// Job and Claim are the object behind the hold, or nil if it is gone.
	Job   *batchv1.Job
	Claim *v1alpha1.LockClaim
	// ClaimDeleted reports whether the hold is bound to a claim that is known not to exist.
	ClaimDeleted bool
	// Pods are pods of the Job that have not terminated. Healthy ones may be left out. For a startup claim, it is
	// the pod, if that was read.
	Pods []corev1.Pod
	// LatePods is how much longer a deleted Job might get a pod, if that is known.
	LatePods time.Duration
	// AwaitedWork is the run-once work of a deleted holder whose success the controller's watch might still report.
	AwaitedWork string

	podsEnded time.Time // see WithPodsEnded
}

// Blocker returns what keeps the hold from ending.
func (h Holder) Blocker(now time.Time) Blocker {
	b := Blocker{Reason: ForHolder}
	switch {
	case h.ClaimDeleted: // only the controller has yet to act, which Usage.Overdue reports
	case lockclaim.IsPause(h.Claim):
		b.Reason = ForPause
	case h.awaitsOtherLocks():
		b.Detail = "it keeps this lock and is waiting for its other locks"
	case h.AwaitedWork != "" && len(h.Pods) == 0:
		b.Detail = "it was deleted, but the controller's watch is behind and might still report that the work " + h.AwaitedWork +
			" has succeeded; restarting the controller could repeat that work"
	case protocol.IsJob(h.Ref):
		b = h.jobBlocker(now)
	case h.Claim != nil && h.Claim.DeletionTimestamp != nil && h.LeaseDurationSeconds == nil:
		b = Blocker{
			Reason: ForClaim, Lasts: now.Sub(h.Claim.DeletionTimestamp.Time), Detail: "the claim is being deleted and is waiting for its finalizers" + finalizersOf(h.Claim),
			Remedy: remedy.RemoveClaimFinalizer.Text(),
		}
	case h.Claim != nil && !lockclaim.HoldEnd(h.Claim).IsZero() && now.Sub(lockclaim.HoldEnd(h.Claim)) > ResponseTime:
		b = Blocker{
			Reason: ForClaim, Lasts: now.Sub(lockclaim.HoldEnd(h.Claim)), Detail: "the claim was not deleted at its end time, " + TimeText(lockclaim.HoldEnd(h.Claim)),
			Remedy: remedy.DeleteEndedClaim.Text(h.Claim.Namespace, h.Claim.Name),
		}
	case h.Claim != nil && len(h.Pods) > 0:
		b = h.awaitingReady()
	case h.Ref != nil && h.RevokeTime != nil && h.LeaseDurationSeconds == nil:
		b = Blocker{
			Reason: ForClaim, Lasts: now.Sub(h.RevokeTime.Time), Detail: h.revokedClaimDetail(),
			Remedy: remedy.DeleteStoppedClaim.Text(protocol.NamespaceOf(h.Ref, h.Lock.Namespace), h.Ref.Name),
		}
	}
	b.Hold = h.Hold
	return b
}

// revokedClaimDetail says what ends the revoked hold of a claim without a lease.
func (h Holder) revokedClaimDetail() string {
	detail := "the hold was revoked and ends when " + ClaimText(h.Ref) + " is deleted"
	if h.Claim != nil && !lockclaim.HoldEnd(h.Claim).IsZero() {
		detail += ", or " + atEndTimeText(lockclaim.HoldEnd(h.Claim))
	}
	return detail
}

// finalizersOf lists an object's finalizers in parentheses. It returns "" if there are none, as in the controller's cache.
func finalizersOf(o metav1.Object) string {
	if len(o.GetFinalizers()) == 0 {
		return ""
	}
	return " (" + Summarize(o.GetFinalizers()) + ")"
}

func (h Holder) awaitsOtherLocks() bool {
	if !protocol.DecodeRef(h.Ref).MultiLock || h.RevokeTime != nil {
		return false
	}
	claimWaits := h.Claim != nil && lockclaim.IsWaiting(h.Claim)
	jobWaits := h.Job != nil && workload.IsWaiting(h.Job)
	return claimWaits || jobWaits
}

func (h Holder) jobBlocker(now time.Time) Blocker {
	deleted := h.Job == nil || h.Job.DeletionTimestamp != nil
	switch {
	case h.LatePods > 0:
		return Blocker{Reason: ForLatePods, Lasts: h.LatePods, Detail: "the Job was deleted, but a pod might still be created until " + TimeText(now.Add(h.LatePods))}
	case deleted && len(h.Pods) == 0:
		return Blocker{Reason: ForLatePods, Detail: LatePodsText}
	case deleted:
		return h.terminating("was deleted", now)
	}
	return h.existingJobBlocker(now)
}

// existingJobBlocker is jobBlocker for a Job that is not deleted.
func (h Holder) existingJobBlocker(now time.Time) Blocker {
	state := workload.StateOf(h.Job)
	awaitsDeletion := slices.ContainsFunc(h.Pods, isOwnedAndNotDeleted)
	awaitsSuspension := state.Suspended && !state.Stopped && awaitsDeletion
	switch {
	case state.Decided && len(h.Pods) == 0:
		return h.finishing(now)
	case state.Decided && !state.Finished && awaitsDeletion:
		return h.failing(now)
	case h.RevokeTime != nil && (len(h.Pods) == 0 || awaitsSuspension):
		return h.stopping(now)
	case h.RevokeTime != nil && !state.Suspended && !state.Decided:
		return h.unstopped(now)
	case h.RevokeTime != nil:
		return h.terminating("was revoked", now)
	case state.Decided:
		return h.terminating("has finished", now)
	}
	return h.starting(now)
}

// unstopped diagnoses a revoked Job that has a pod, and is neither suspended nor failing. It would replace a deleted pod.
func (h Holder) unstopped(now time.Time) Blocker {
	b := Blocker{
		Reason: ForPods, Lasts: now.Sub(h.RevokeTime.Time), Detail: "the hold was revoked, and the Job has not been stopped",
		Remedy: remedy.AllowJobUpdate.Text(h.Job.Namespace, h.Job.Name),
	}
	if state := workload.StateOf(h.Job, h.Pods...); state.Completing { // DistLock lets the Job's sidecars stop first
		b.NormalFor = state.StopsWithin + Grace
	}
	return b
}

// isOwnedAndNotDeleted reports whether the Job controller has yet to delete a pod in order to stop its Job.
func isOwnedAndNotDeleted(pod corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && metav1.GetControllerOfNoCopy(&pod) != nil
}

func (h Holder) terminating(state string, now time.Time) Blocker {
	var pod *corev1.Pod
	if i := slices.IndexFunc(h.Pods, func(p corev1.Pod) bool { return p.DeletionTimestamp == nil }); i >= 0 {
		pod = &h.Pods[i]
	} else {
		pod = FirstDue(h.Pods)
	}
	b := Blocker{
		Reason: ForPods, Detail: fmt.Sprintf("the Job %s, and its pod %s has not terminated", state, pod.Name),
		Remedy: remedy.CheckTerminatingPod.Text(pod.Namespace, pod.Name),
	}
	switch {
	case pod.DeletionTimestamp != nil:
		b.Lasts = now.Sub(pod.DeletionTimestamp.Time) // the end of its grace period
		return b
	case metav1.GetControllerOfNoCopy(pod) == nil: // nothing will ever delete it
		b.Detail = fmt.Sprintf("the Job %s and left its pod %s running", state, pod.Name)
		b.Lasts = h.Held
	case h.RevokeTime != nil:
		b.Lasts = now.Sub(h.RevokeTime.Time)
	}
	b.Remedy = remedy.DeletePod.Text(pod.Namespace, pod.Name)
	return b
}

// StartRemedy is the remedy for a holder that can't run for a known reason.
func (h Holder) StartRemedy() string {
	if request.IsScheduledRun(h.Job) { // the next run of a backlog would take its place
		return remedy.DeleteBrokenRuns.Text(h.Lock.Namespace, h.Lock.Name, attribution.NameOf(h.Owner, h.Ref))
	}
	return remedy.DeleteJob.Text(h.Job.Namespace, h.Job.Name)
}

// starting diagnoses a Job that should be running.
func (h Holder) starting(now time.Time) Blocker {
	j := h.Job
	for i := range h.Pods {
		if b := onLostNode(&h.Pods[i], now); b.Detail != "" {
			return b
		}
	}
	if b := h.podProblem(now); b.Detail != "" {
		return b
	}
	switch {
	case len(h.Pods) > 0 && !slices.ContainsFunc(h.Pods, func(p corev1.Pod) bool { return partlyExited(&p, now).Detail == "" }):
		return partlyExited(&h.Pods[0], now)
	case len(h.Pods) > 0 && !slices.ContainsFunc(h.Pods, func(p corev1.Pod) bool { return p.Status.Phase != corev1.PodPending }):
		return stillStarting(&h.Pods[0], now)
	case !h.podsEnded.IsZero():
		return h.counting(ForHolder, now)
	case len(h.Pods) > 0 || workload.CountsLivePod(j):
		return Blocker{Reason: ForHolder}
	}
	return h.withoutPod()
}

// IsWorking reports whether one of the pods of the holder's Job is working.
func (h Holder) IsWorking() bool {
	return ptr.Deref(h.Job.Status.Ready, 0) > 0 || slices.ContainsFunc(h.Pods, workload.IsWorking)
}

// podProblem diagnoses the pods for which the scheduler or the kubelet reports a problem.
func (h Holder) podProblem(now time.Time) Blocker {
	var found []Blocker
	isWorking := h.IsWorking()
	for i := range h.Pods {
		pod := &h.Pods[i]
		problem := workload.PodProblem(pod)
		if problem == "" {
			continue
		}
		b := Blocker{
			Reason: ForStart, Lasts: now.Sub(pod.CreationTimestamp.Time), Remedy: h.StartRemedy(),
			Detail: fmt.Sprintf("its pod %s is not running: %s", pod.Name, problem),
		}
		isBroken := workload.BlockedContainer(pod) != nil
		switch {
		case isWorking && isBroken:
			b.Remedy = remedy.CheckStartingPod.Text(pod.Namespace, pod.Name)
		case isWorking: // the kubelet restarts a container within the backoff limit, or the pod waits for another one's node
			b.NormalFor = Indefinitely
		case !isBroken:
			b.NormalFor = slowHolderGrace
		}
		found = append(found, b)
	}
	return MostUrgent(found)
}

// withoutPod diagnoses a Job that should be running, and has no pod.
func (h Holder) withoutPod() Blocker {
	j := h.Job
	b := Blocker{Reason: ForStart, Lasts: h.Held, Detail: "the Job has no pod", Remedy: h.StartRemedy()}
	switch {
	case workload.IsScaledToZero(j):
		b.Detail = "the Job has no pod because spec.parallelism is 0"
		b.Remedy = remedy.ScaleUpJob.Text(j.Namespace, j.Name)
	case h.Held < Grace:
		return Blocker{Reason: ForHolder}
	case workload.IsWaiting(j):
		b.Detail = "the Job is still suspended"
		b.Remedy = remedy.AllowJobUpdate.Text(j.Namespace, j.Name)
	case !workload.StateOf(j).Started:
		return awaitingJobController(ForStart, h.Held, "the Job was resumed, and the Job controller has not started it yet")
	case j.Status.Failed > ptr.Deref(j.Spec.BackoffLimit, math.MaxInt32): // one write records both, so this is no backlog
		b.Detail = "the Job has exceeded its backoff limit, and the Job controller has not failed it"
		b.Stalled = true
		b.Remedy = remedy.DeleteStalledJob.Text(j.Namespace, j.Name)
	case workload.Failures(j) > 0:
		b.Detail = "the Job has no pod: a failed pod has not been replaced yet (the backoff is at most ten minutes)"
		fallthrough
	case hasHadPod(j), workload.IgnoresPods(j):
		b.Lasts = 0 // the Job does not show when its last pod ended
		b.NormalFor = workload.MaxPodBackoff + podCreationTime
	}
	return b
}

// onLostNode diagnoses a pod whose kubelet seems to be unreachable. Either the pod has outlasted its grace period, or it is
// not ready although its containers are, which is how the node controller marks the pods of a node that is not ready.
func onLostNode(pod *corev1.Pod, now time.Time) Blocker {
	advice := remedy.RecoverLostNode.Text(pod.Spec.NodeName)
	if workload.IsTerminating(pod) && !now.Before(OverdueAt(pod)) {
		return Blocker{
			Reason: ForPods, Lasts: now.Sub(pod.DeletionTimestamp.Time), Remedy: advice,
			Detail: fmt.Sprintf("its pod %s on node %s has not terminated within its grace period", pod.Name, pod.Spec.NodeName),
		}
	}
	conditions := map[corev1.PodConditionType]corev1.PodCondition{}
	for _, c := range pod.Status.Conditions {
		conditions[c.Type] = c
	}
	if ready := conditions[corev1.PodReady]; ready.Status == corev1.ConditionFalse && ready.Reason == "" && conditions[corev1.ContainersReady].Status == corev1.ConditionTrue {
		return Blocker{
			Reason: ForHolder, Lasts: now.Sub(ready.LastTransitionTime.Time), Remedy: advice,
			Detail: fmt.Sprintf("its pod %s was marked not ready, which happens when its node %s stops responding", pod.Name, pod.Spec.NodeName),
		}
	}
	return Blocker{Reason: ForHolder}
}

// stillStarting diagnoses a pending pod for which neither the scheduler nor the kubelet reports a problem.
func stillStarting(pod *corev1.Pod, now time.Time) Blocker {
	since := cmp.Or(workload.PlacedAt(pod), pod.CreationTimestamp.Time)
	b := Blocker{Reason: ForHolder, Lasts: now.Sub(since), NormalFor: slowHolderGrace}
	if b.Lasts < Grace {
		return b
	}
	step := "its containers are being created on node " + pod.Spec.NodeName
	if pod.Spec.NodeName == "" {
		step = "scheduler " + pod.Spec.SchedulerName + " has not assigned it to a node"
	}
	for _, c := range pod.Status.InitContainerStatuses {
		if c.State.Running != nil {
			step = "init container " + c.Name + " is running"
		}
	}
	b.Detail = fmt.Sprintf("its pod %s is still starting: %s", pod.Name, step)
	b.Remedy = remedy.CheckStartingPod.Text(pod.Namespace, pod.Name)
	return b
}

// partlyExited diagnoses a pod in which some containers have exited for good while others are running. Native sidecars
// are init containers, which the kubelet stops.
func partlyExited(pod *corev1.Pod, now time.Time) Blocker {
	var exited, running []string
	var last time.Time
	for _, c := range pod.Status.ContainerStatuses {
		switch t := c.State.Terminated; {
		case c.State.Running != nil:
			running = append(running, c.Name)
		case t != nil && (t.ExitCode == 0 || pod.Spec.RestartPolicy == corev1.RestartPolicyNever):
			exited = append(exited, fmt.Sprintf("%s (code %d)", c.Name, t.ExitCode))
			if t.FinishedAt.After(last) {
				last = t.FinishedAt.Time
			}
		}
	}
	if len(exited) == 0 || len(running) == 0 || pod.DeletionTimestamp != nil {
		return Blocker{Reason: ForHolder}
	}
	return Blocker{
		Reason: ForHolder, Lasts: now.Sub(last),
		Detail: fmt.Sprintf("in its pod %s, container %s has exited, and container %s keeps the lock", pod.Name, Summarize(exited), Summarize(running)),
		Remedy: remedy.StopSidecar.Text(),
	}
}

// ClaimText names a LockClaim in a sentence.
func ClaimText(ref *v1alpha1.ObjectRef) string {
	text := "LockClaim " + ref.Name
	if namespace := protocol.NamespaceOf(ref, ""); namespace != "" {
		text += " in namespace " + namespace
	}
	return text
}

// TimeText formats a time for a message, in the time zone of the process. That of the controller is UTC.
func TimeText(t time.Time) string { return t.Local().Format(time.RFC3339) }
