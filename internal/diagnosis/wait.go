package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// Cause is why one request has not been granted one lock.
type Cause string

// The values of Cause. One that needs an intervention is also the reason of its Problem.
const (
	CauseHeld           Cause = "Held"     // its holders leave no room
	CauseQueued         Cause = "Queued"   // it has room, but an earlier waiter comes first
	CauseCooldown       Cause = "Cooldown" // see Cooldown
	CausePaused         Cause = "Paused"
	CauseHub            Cause = "AtHub"   // the hub has queued the request
	CauseGranted        Cause = "Granted" // the request holds it, but has not started
	CauseFree           Cause = "Free"    // nothing in this lock blocks the request
	CauseWaiting        Cause = "Waiting" // any of the above
	CauseMissing        Cause = LockNotFound
	CauseKeyNotCreated  Cause = KeyNotCreated
	CauseRejected       Cause = RequestRejected
	CauseDeleted        Cause = LockDeleted
	CauseNoToken        Cause = TokensExhausted
	CauseHubUnavailable Cause = HubUnavailable
	CauseHubRejected    Cause = HubRejected
)

// NeedsIntervention reports whether the wait can outlast every hold and pause.
func (c Cause) NeedsIntervention() bool {
	return slices.Contains([]Cause{CauseMissing, CauseKeyNotCreated, CauseRejected, CauseDeleted, CauseNoToken, CauseHubUnavailable, CauseHubRejected}, c)
}

// WaitReason is the value of v1alpha1.WaitingAnnotation. It has what stays true across handovers.
type WaitReason struct {
	Cause Cause
	// Lock is as the Job names it. In a multi-lock request, it is the lock in question, or else the whole list.
	Lock    string
	Message string
}

// maxWaitReason is the size in bytes up to which the controller caches an annotation.
const maxWaitReason = 512

// String returns the annotation's value.
func (w WaitReason) String() string {
	text := fmt.Sprintf("%s: DistLock %s: %s", w.Cause, w.Lock, w.Message)
	return strings.ToValidUTF8(text[:min(len(text), maxWaitReason)], "")
}

// WaitReasonOf returns the reason that the controller has stored in a Job, or the zero value.
func WaitReasonOf(j *batchv1.Job) WaitReason {
	cause, rest, found := strings.Cut(j.Annotations[v1alpha1.WaitingAnnotation], ": DistLock ")
	if !found {
		return WaitReason{}
	}
	lock, message, _ := strings.Cut(rest, ": ")
	return WaitReason{Cause(cause), lock, message}
}

// reported returns the stored reason of a waiting Job if it is about this lock, and otherwise the zero value.
func (u *Usage) reported(j *batchv1.Job) WaitReason {
	reason := WaitReasonOf(j)
	namespace, name := protocol.SplitLock(reason.Lock, j.Namespace)
	if !IsWaiting(j) || namespace != u.Key.Namespace || name != u.Key.Name {
		return WaitReason{}
	}
	atHub := reason.Cause == CauseHubUnavailable || reason.Cause == CauseHubRejected
	isLocal := u.Lock != nil && u.Lock.Spec.Hub == nil
	if atHub && isLocal { // the reason is outdated, or the Job's author wrote it
		return WaitReason{}
	}
	return reason
}

// Wait is the situation of one request at one lock.
type Wait struct {
	Cause Cause
	// Text is a sentence about the lock.
	Text string
	// Position counts from one. It is zero for a request that is not queued.
	Position, Waiters int
}

// WhyWaiting explains why a Job does not have the lock. The Job need not exist yet.
func (u *Usage) WhyWaiting(j *batchv1.Job) Wait {
	if u.Lock == nil {
		return u.whyAbsent(j)
	}
	r := protocol.JobRequest(u.Lock.Spec, j)
	queue, _ := u.Queue()
	w := Wait{Waiters: len(queue)}
	w.Position = 1 + slices.IndexFunc(queue, func(other Waiter) bool { return other.Owner == r.Owner })
	w.Cause, w.Text = u.causeOf(r, queue, u.reported(j))
	return w
}

// whyAbsent explains a wait for a lock that does not exist or was not read.
func (u *Usage) whyAbsent(j *batchv1.Job) Wait {
	reported := u.reported(j)
	created := u.asCreated()
	rejection, _ := created.whyRejected(protocol.JobRequest(created.Lock.Spec, j))
	switch {
	case u.OnDemand && rejection != "":
		return Wait{Cause: CauseRejected, Text: rejection}
	case u.Missing != "":
		return Wait{Cause: CauseMissing, Text: "it does not exist"}
	case u.OnDemand && reported.Cause != "":
		return Wait{Cause: CauseKeyNotCreated, Text: reported.Message}
	case u.OnDemand:
		return Wait{Cause: CauseKeyNotCreated, Text: "the controller creates this per-key lock when it is requested"}
	case reported.Cause.NeedsIntervention() || reported.Cause == CausePaused:
		return Wait{Cause: reported.Cause, Text: reported.Message}
	}
	return Wait{Cause: CauseWaiting, Text: "you can't read it, so its holder and queue are unknown"}
}

func (u *Usage) causeOf(r protocol.Request, queue []Waiter, reported WaitReason) (Cause, string) {
	s := u.state()
	_, holds := s.Hold(r.Owner)
	rejection, _ := u.whyRejected(r)
	switch {
	case holds && r.MultiLock:
		return CauseGranted, "the Job has reserved it, and is waiting for its other locks"
	case holds:
		return CauseGranted, "the Job holds it"
	case rejection != "":
		return CauseRejected, rejection
	case u.Lock.DeletionTimestamp != nil:
		return CauseDeleted, "it is being deleted"
	case HasNoToken(u.Lock):
		return CauseNoToken, protocol.ErrTokensExhausted.Error()
	case u.Pause() != nil:
		return CausePaused, "it is " + PauseText(u.Pause())
	case reported.Cause == CauseHubUnavailable || reported.Cause == CauseHubRejected:
		return reported.Cause, reported.Message
	case s.Status.ClosedSeconds > 0:
		return CauseCooldown, fmt.Sprintf("it is in cooldown for up to %d seconds (minHoldSeconds, lockDelaySeconds)", s.Status.ClosedSeconds)
	case u.isBlockedBy(r.Waiter, s.Status.Holders):
		return CauseHeld, "it is held"
	case s.Spec.Hub != nil:
		return CauseHub, "hub " + s.Spec.Hub.Name + " has yet to grant it; its holders and queue are on the hub"
	case len(queue) > 0 && queue[0].Owner != r.Owner:
		return CauseQueued, u.Name(queue[0].Owner, queue[0].Ref) + " comes first"
	case r.Once != "" && len(s.Status.Holders) > 0:
		return CauseHeld, "a holder may be doing the same run-once work"
	}
	return CauseFree, "it is available"
}

// HasNoToken reports whether a lock has issued its last fencing token.
func HasNoToken(l *v1alpha1.DistLock) bool { return l.Status.FencingToken >= v1alpha1.MaxToken }

// ReportedProblems returns what only the controller can see, and has stored in the waiting Jobs: the responses of a
// hub, and the state of a lock that the reader can't see.
func (u *Usage) ReportedProblems() (found []Problem) {
	var reasons []WaitReason
	names := map[Cause][]string{}
	for _, j := range u.Jobs {
		reason := u.reported(j)
		atHub := reason.Cause == CauseHubUnavailable || reason.Cause == CauseHubRejected
		hidden := u.Lock == nil && u.Missing == "" && !u.OnDemand && reason.Cause == CauseMissing
		if !atHub && !hidden {
			continue
		}
		if names[reason.Cause] == nil {
			reasons = append(reasons, reason)
		}
		names[reason.Cause] = append(names[reason.Cause], u.ObjectName("Job", j))
	}
	for _, reason := range reasons {
		advice := RemedyFor(reason.Cause)
		why := strings.TrimSuffix(reason.Message, ". "+advice)
		message := fmt.Sprintf("%s can't acquire DistLock %s: %s", Summarize(names[reason.Cause]), u.Key, why)
		found = append(found, Problem{string(reason.Cause), message, advice})
	}
	return found
}

// RemedyFor returns the remedy for a cause where nothing else is known about the lock, or "".
func RemedyFor(c Cause) string {
	return map[Cause]string{
		CauseMissing:        remedy.CheckHiddenLock.Text() + ". " + remedy.RecreateJob.Text(),
		CauseDeleted:        remedy.RemoveLockFinalizers.Text(),
		CauseNoToken:        remedy.RecreateLock.Text(),
		CauseHubUnavailable: remedy.CheckHub.Text(),
		CauseHubRejected:    remedy.FixAtHub.Text(),
	}[c]
}
