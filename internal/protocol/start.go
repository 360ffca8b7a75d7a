package protocol

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// This file decides what happens to a Job that has not started: whether it goes on, yields or fails (rules: yield,
// repair). A holder is only ever revoked, so a wrong judgment causes no overlap.

const (
	// DefaultStartTimeout applies to scheduled runs if a lock has no spec.startTimeoutSeconds.
	DefaultStartTimeout = 10 * time.Minute
	// RepairDelay is how long a fault must last before a corrected CronJob's run fails. A shorter one may be transient.
	RepairDelay = time.Minute
	// overdueAfter is when a holder is reported as not started. The alert waits another five minutes.
	overdueAfter = 10 * time.Minute
	// podPollInterval is how often the pods of a holder that is late are read.
	podPollInterval = 15 * time.Second
	// maxPodBackoff is the longest time for which the Job controller delays the replacement of a failed pod.
	maxPodBackoff = 10 * time.Minute
	// replicaLag is how far the times of two replicas can differ. Each reads the control plane's clock to the second.
	replicaLag = 2 * time.Second
)

// StartFacts is what is known about a Job that is not working. At most one of Waiter, Grant and Holder is set.
type StartFacts struct {
	// Scheduled reports whether a CronJob has created the Job on schedule.
	Scheduled bool
	// Outdated is the Why of an earlier FailAsOutdated, for which the Job's hold was revoked.
	Outdated string
	// CronJob is nil until it is read.
	CronJob *CronJobChange

	Waiter *UngrantableWaiter
	Grant  *UnusedGrant
	Holder *StartingHolder
}

// CronJobChange is what has happened to a CronJob since it created a run.
type CronJobChange struct {
	PodSpec, Suspended bool
	// Annotations are the request annotations that have another value now.
	Annotations []string
}

// UngrantableWaiter describes a Job whose request the lock never grants.
type UngrantableWaiter struct {
	// AtFault is the result of State.AnnotationsAtFault, and Lasted is for how long that has not been empty.
	AtFault []string
	Lasted  time.Duration
}

// UnusedGrant describes a Job that is about to be resumed.
type UnusedGrant struct {
	FailsIfOutdated bool
}

// StartingHolder describes a Job that was resumed for its hold, or whose resumption admission rejects.
type StartingHolder struct {
	StartLimits
	// BlocksWaiter reports whether the lock's holds leave no room for a waiter.
	BlocksWaiter bool
	// Revoked and ExceedsMaxHold describe the hold.
	Revoked, ExceedsMaxHold bool
	// Now, Resumed and FirstGranted are on the control plane's clock. FirstGranted is earlier than Resumed only if the
	// Job has yielded before.
	Now, Resumed, FirstGranted time.Time

	// ShowsWork reports whether the Job's status has a ready or successful pod.
	ShowsWork bool
	// Watched is what this replica has observed during the hold.
	Watched WatchedStart
	// TroubleAge is how long Watched.Trouble has lasted.
	TroubleAge time.Duration
	// Pods is the latest live read, or nil. PodsAge is its age. PodsAreFresh is true if it was made for this decision.
	Pods         *StartingPods
	PodsAge      time.Duration
	PodsAreFresh bool
}

// StartLimits are the time limits that apply to a holder.
type StartLimits struct {
	// Lock is the spec of the lock that is being decided, and OtherLocks those of the Job's other locks.
	Lock       v1alpha1.DistLockSpec
	OtherLocks []v1alpha1.DistLockSpec
	// ActiveDeadline is the Job's activeDeadlineSeconds, or zero.
	ActiveDeadline time.Duration
}

// WatchedStart is what a replica has observed of a Job during one hold.
type WatchedStart struct {
	// HadPod reports whether the Job has had a pod.
	HadPod bool
	// MayHaveWorked reports whether it has had a running regular container, or has lost a pod that may have had one.
	MayHaveWorked bool
	Trouble       Trouble
}

// Trouble is a state of a Job that a change of its pod spec may cure.
type Trouble int

const (
	// NoTrouble means that it is running, or may only be slow.
	NoTrouble Trouble = iota
	// FailingPod means that a pod has an image or configuration failure.
	FailingPod
	// NoPod means that the Job should have a pod, and has none.
	NoPod
)

// StartingPods is what a live read has shown of a holder's pods.
type StartingPods struct {
	Progress Progress
	// Trouble is NoTrouble if any container is running, other than a native sidecar.
	Trouble Trouble
	// Detail says why the Job has not started, for people. It can be empty.
	Detail string
	// InitEnded is when an init container of a current pod last succeeded, or zero.
	InitEnded time.Time
	// HasEndedPod reports whether any pod of the Job has ended, under this hold or an earlier one.
	HasEndedPod bool
}

// Progress is how far a Job has come towards starting its work.
type Progress int

const (
	// Working means that it has started a regular container.
	Working Progress = iota + 1
	// Preparing means that it is running an ordinary init container, or that a pod has scheduling gates.
	Preparing
	// Retrying means that it has no started pod, but that a failed pod, which is gone, may have done work.
	Retrying
	// Broken means that an image can't be pulled, a container's configuration is invalid, or its pod is rejected, and
	// that suspending the Job does not fail it.
	Broken
	// Pending means that it has not started for any other reason.
	Pending
)

// StartAnswer is the kind of a StartVerdict.
type StartAnswer int

const (
	// GoOn means that the Job keeps its request or hold, and starts if it can.
	GoOn StartAnswer = iota
	// ReadPods means that the caller must refresh StartingHolder.Pods, and ask again.
	ReadPods
	// ReadCronJob means that the caller must set StartFacts.CronJob, and ask again.
	ReadCronJob
	// Requeue means that the holder yields, and rejoins the queue.
	Requeue
	// FailAtLimit means that the holder yields, and fails with the reason MaxHoldExceeded.
	FailAtLimit
	// FailAsOutdated means that the Job fails with the reason Outdated. A holder yields first, and fails as a waiter,
	// because that reason tells JobRecord.Verdict that no pod can appear.
	FailAsOutdated
)

// StartVerdict says what happens to a Job that has not started.
type StartVerdict struct {
	Answer StartAnswer
	// Why is a clause that follows "because". It is set if the Job yields or fails.
	Why string
	// RecheckAfter is when to ask again even without an event, or zero.
	RecheckAfter time.Duration
	// Overdue reports whether a holder has blocked a waiter for too long without starting.
	Overdue bool
}

// Verdict judges a Job. It asks for a read only when the answer depends on it, so a healthy start costs none.
func (f StartFacts) Verdict() StartVerdict {
	switch {
	case f.Holder != nil:
		return f.verdictOnHolder()
	case f.Outdated != "":
		return StartVerdict{Answer: FailAsOutdated, Why: f.Outdated}
	case f.Scheduled && f.Grant != nil:
		return f.verdictOnGrant()
	case f.Scheduled && f.Waiter != nil:
		return f.verdictOnWaiter()
	}
	return StartVerdict{}
}

func (f StartFacts) verdictOnGrant() StartVerdict {
	switch {
	case f.CronJob == nil:
		return StartVerdict{Answer: ReadCronJob}
	case f.Grant.FailsIfOutdated && f.CronJob.PodSpec:
		return StartVerdict{Answer: FailAsOutdated, Why: "the CronJob's pod spec was changed while the run was waiting"}
	case f.Grant.FailsIfOutdated && f.CronJob.Suspended:
		return StartVerdict{Answer: FailAsOutdated, Why: "the CronJob was suspended while the run was waiting"}
	}
	return StartVerdict{}
}

func (f StartFacts) verdictOnWaiter() StartVerdict {
	switch {
	case f.Waiter.Lasted < RepairDelay:
		return StartVerdict{RecheckAfter: RepairDelay - f.Waiter.Lasted}
	case f.CronJob == nil:
		return StartVerdict{Answer: ReadCronJob}
	}
	for _, key := range f.Waiter.AtFault {
		if slices.Contains(f.CronJob.Annotations, key) {
			return StartVerdict{Answer: FailAsOutdated, Why: "the CronJob's annotation " + key + " has changed"}
		}
	}
	return StartVerdict{}
}

func (f StartFacts) verdictOnHolder() StartVerdict {
	h := holderCase{StartingHolder: f.Holder, scheduled: f.Scheduled}
	yields := h.mustYield()
	stuck := h.isStuck()
	overdue := h.isOverdue()
	if !yields && !stuck && !overdue && !h.isLate() {
		return StartVerdict{RecheckAfter: h.untilNextLimit()}
	}
	isRecent := h.Pods != nil && h.PodsAge < podPollInterval
	canReuse := isRecent && !h.holdEnds() && !h.Revoked
	if !h.PodsAreFresh && !canReuse {
		return StartVerdict{Answer: ReadPods, Overdue: overdue}
	}
	repairable := stuck && h.PodsAreFresh && h.Pods.Trouble == h.Watched.Trouble
	switch {
	case repairable && f.CronJob == nil:
		return StartVerdict{Answer: ReadCronJob, Overdue: overdue}
	case repairable && f.CronJob.PodSpec:
		return StartVerdict{Answer: FailAsOutdated, Why: h.withDetail("the CronJob's pod spec has changed, and the run cannot start"), Overdue: overdue}
	case yields && h.hasReachedLimit():
		return StartVerdict{Answer: FailAtLimit, Why: h.withDetail(h.WhyFailed()), Overdue: overdue}
	case yields:
		return StartVerdict{Answer: Requeue, Why: h.withDetail(NotStarted), Overdue: overdue}
	}
	return StartVerdict{RecheckAfter: Soonest(podPollInterval-h.PodsAge, h.untilNextLimit()), Overdue: overdue}
}

// NotStarted is the Why of Requeue, without its detail.
const NotStarted = "the Job has not started in time"

// holderCase has the parts of the verdict on a holder. Before its pods are read, they only show whether to read them.
type holderCase struct {
	*StartingHolder
	scheduled bool
}

// timeout returns how long the holder may take to start. Zero means indefinitely.
func (h holderCase) timeout() time.Duration {
	hasStrictOrder := slices.ContainsFunc(h.OtherLocks, func(spec v1alpha1.DistLockSpec) bool { return StartTimeout(spec, true) == 0 })
	if hasStrictOrder {
		return 0
	}
	return StartTimeout(h.Lock, h.scheduled)
}

// untilTimeout returns the time that is left to start. The time of init containers does not count.
func (h holderCase) untilTimeout() time.Duration {
	since := h.Resumed
	if h.Pods != nil && h.Pods.InitEnded.After(since) {
		since = h.Pods.InitEnded
	}
	return h.timeout() - h.Now.Sub(since) - h.tolerance()
}

// tolerance makes a replica agree with the one that has just revoked the hold, because either may update the Job.
func (h holderCase) tolerance() time.Duration {
	if h.Revoked {
		return replicaLag
	}
	return 0
}

// hasTimedOut also counts a shorter maxHoldSeconds for a scheduled run. No run would otherwise reach the start timeout,
// and each one in a backlog would block the lock in turn.
func (h holderCase) hasTimedOut() bool {
	cutShort := h.scheduled && h.ExceedsMaxHold
	return h.timeout() > 0 && (h.untilTimeout() <= 0 || cutShort)
}

// mayHaveWorked reports whether a regular container may have run under the hold.
func (h holderCase) mayHaveWorked() bool {
	return h.ShowsWork || h.Watched.MayHaveWorked
}

// isLate reports whether the holder must yield unless its pods show a reason not to. A revoked hold has blocked a waiter.
func (h holderCase) isLate() bool {
	return (h.BlocksWaiter || h.Revoked) && h.hasTimedOut() && !h.mayHaveWorked()
}

func (h holderCase) mustYield() bool {
	if !h.isLate() || h.Pods == nil {
		return false
	}
	anyCause := h.Lock.StartTimeoutSeconds != nil
	return h.Pods.Progress == Broken || (anyCause && h.Pods.Progress == Pending)
}

// holdEnds reports whether the hold ends now, whatever has happened to the CronJob.
func (h holderCase) holdEnds() bool { return h.mustYield() || h.ExceedsMaxHold }

// isStuck reports whether a scheduled run's trouble has lasted too long to be transient.
func (h holderCase) isStuck() bool {
	if !h.scheduled || h.timeout() == 0 || h.Watched.Trouble == NoTrouble {
		return false
	}
	if h.Watched.Trouble == NoPod {
		return h.hasTimedOut() && h.untilStuck() <= replicaLag
	}
	// A hold that is this short ends before a failure can last long enough, and would do so each time.
	endsEarly := h.holdEnds() && h.longestStart() <= 2*RepairDelay
	return endsEarly || h.untilStuck() <= h.tolerance()
}

// longestStart returns the start timeout, or maxHoldSeconds if that is shorter.
func (h holderCase) longestStart() time.Duration {
	if h.Lock.MaxHoldSeconds == nil {
		return h.timeout()
	}
	return min(h.timeout(), time.Duration(*h.Lock.MaxHoldSeconds)*time.Second)
}

// untilStuck returns how much longer the holder's trouble must last.
func (h holderCase) untilStuck() time.Duration {
	// An ended pod can be from an earlier hold, which must not prevent the repair each time that a hold ends.
	missedPod := h.Pods != nil && h.Pods.HasEndedPod && !h.holdEnds()
	switch {
	case h.Watched.Trouble == FailingPod:
		return min(RepairDelay, h.timeout()) - h.TroubleAge
	case h.Watched.HadPod || missedPod:
		return h.timeout() + maxPodBackoff - h.TroubleAge
	}
	return h.longestStart() - h.TroubleAge
}

func (h holderCase) isOverdue() bool {
	works := h.ShowsWork || (h.Pods != nil && h.Pods.Progress == Working)
	return h.BlocksWaiter && !works && h.Now.Sub(h.Resumed) >= overdueAfter
}

// untilNextLimit returns the time until one of the above can change without an event, or zero.
func (h holderCase) untilNextLimit() (next time.Duration) {
	mayRepair := h.scheduled && h.Watched.Trouble != NoTrouble
	mayYield := h.BlocksWaiter && !h.mayHaveWorked()
	if h.timeout() > 0 && (mayRepair || mayYield) {
		next = Soonest(h.untilTimeout(), h.untilStuck())
	}
	if h.BlocksWaiter && !h.ShowsWork {
		next = Soonest(next, overdueAfter-h.Now.Sub(h.Resumed))
	}
	return next
}

// hasReachedLimit reports whether a holder that yields must fail.
func (h holderCase) hasReachedLimit() bool {
	limit, name := h.failLimit()
	return name != "" && h.Now.Sub(h.FirstGranted) >= limit
}

func (h holderCase) withDetail(why string) string {
	return strings.TrimSuffix(why+": "+h.Pods.Detail, ": ")
}

// failLimit returns the time from the first grant after which a yield fails the Job, and the setting that causes this.
// The name is empty if there is none.
func (l StartLimits) failLimit() (limit time.Duration, name string) {
	if l.Lock.MaxHoldPolicy == v1alpha1.MaxHoldFail && l.Lock.StartTimeoutSeconds != nil {
		return 0, "the lock's startTimeoutSeconds"
	}
	if l.ActiveDeadline > 0 {
		limit = l.ActiveDeadline
		name = "its activeDeadlineSeconds"
	}
	for _, spec := range append([]v1alpha1.DistLockSpec{l.Lock}, l.OtherLocks...) {
		if spec.MaxHoldPolicy != v1alpha1.MaxHoldFail || spec.MaxHoldSeconds == nil {
			continue
		}
		if maxHold := time.Duration(*spec.MaxHoldSeconds) * time.Second; name == "" || maxHold < limit {
			limit = maxHold
			name = "its lock's maxHoldSeconds"
		}
	}
	return limit, name
}

// WhyFailed returns the Why of FailAtLimit without its detail, or "" if these limits never fail a Job that yields.
func (l StartLimits) WhyFailed() string {
	switch limit, name := l.failLimit(); {
	case name == "":
		return ""
	case limit == 0:
		return "the Job has not started within " + name
	default:
		return fmt.Sprintf("the Job has not started within %s (%.0f) of its first grant", name, limit.Seconds())
	}
}

// StartTimeout returns how long a Job that has not started can block a waiter. Zero means indefinitely.
func StartTimeout(spec v1alpha1.DistLockSpec, scheduled bool) time.Duration {
	switch {
	case spec.StartTimeoutSeconds != nil:
		return time.Duration(*spec.StartTimeoutSeconds) * time.Second
	case scheduled:
		return DefaultStartTimeout
	}
	return 0
}
