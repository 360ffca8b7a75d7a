package report

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/controllers/internal/queue"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
	"github.com/distlock-dev/distlock/internal/request"
)

// PermitsUnused explains that requested permits have no effect on a lock without a capacity.
// It returns "" if that does not apply.
func PermitsUnused(h v1alpha1.Hold, field string, permits *int32) string {
	if h.Mode != v1alpha1.Exclusive || permits == nil || *permits == 1 {
		return ""
	}
	return fmt.Sprintf(", exclusively: %s: %d has no effect without spec.capacity; %s", field, *permits, remedy.SetCapacity)
}

// WhyNotGranted explains why a request was not granted the lock.
func WhyNotGranted(v View, req protocol.Request) string {
	switch {
	case v.isSharedOnly(req):
		return protocol.ErrSharedOnly.Error()
	case v.IsCrossNamespace(req) && (v.State.Missing || req.Ineligible):
		return HiddenLockMessage
	case v.Pause != nil && !req.Ineligible && !v.State.Missing && !v.State.ExceedsCapacity(req.Waiter):
		return WhyWaiting(v, protocol.ErrHeld)
	case v.IsCrossNamespace(req) && !v.State.ExceedsCapacity(req.Waiter):
		return protocol.ErrHeld.Error()
	case v.State.Missing:
		return protocol.ErrMissing.Error()
	case req.Ineligible:
		return "the request is invalid"
	case v.State.ExceedsCapacity(req.Waiter):
		return protocol.ErrTooManyPermits.Error()
	case v.Lock.Spec.Hub != nil && req.MultiLock:
		return "it is granted by hub " + v.Lock.Spec.Hub.Name + " and can't be part of a multi-lock request"
	case v.Lock.Spec.Hub != nil && req.AtHub.Reason != "":
		return req.AtHub.Reason
	case len(v.Lock.Status.Holders) > 0:
		return WhyWaiting(v, protocol.ErrHeld)
	case v.Lock.Status.ClosedSeconds > 0:
		return protocol.ErrCooldown.Error()
	}
	return protocol.ErrQueued.Error()
}

// WhyWaiting explains why a request is waiting. why is from protocol.Effects.
func WhyWaiting(v View, why error) string {
	switch {
	case v.Pause != nil:
		return "the lock is " + diagnosis.PauseText(v.Pause)
	case !errors.Is(why, protocol.ErrHeld) || len(v.Lock.Status.Holders) == 0:
		return fmt.Sprint(why)
	}
	return heldBy(v)
}

// heldBy names the holder and its blocker. Released plugins parse "OWNER with fencing token N " and
// the text after the semicolon.
func heldBy(v View) string {
	holders := v.Lock.Status.Holders
	h := holders[0]
	if v.Blocker.Hold.Owner != "" {
		h = v.Blocker.Hold
	}
	a := attributionOf(v, h)
	s := fmt.Sprintf("held by %s%s with fencing token %d since %s%s",
		Lead(a, h.AcquireTime.Time), holderName(v, h), h.FencingToken, diagnosis.TimeText(h.AcquireTime.Time), attribution.Details(a))
	if more := len(holders) - 1; more > 0 {
		s += fmt.Sprintf(" and %d more", more)
	}
	if v.Blocker.Detail != "" {
		s += "; " + v.Blocker.Detail
	}
	return s
}

// attributionOf returns who is behind a hold. It discloses nothing about a claim in another namespace.
func attributionOf(v View, h v1alpha1.Hold) v1alpha1.Attribution {
	if c := v.Claims[ptr.Deref(h.Ref, v1alpha1.ObjectRef{}).UID]; c != nil && c.Namespace == v.Key.Namespace {
		return protocol.AttributionOf(c) // the lock has only the first few
	}
	return protocol.AttributionIn(v.Lock.Status, h.Owner)
}

// Lead returns the text that precedes a holder's name, such as "anna, until 17:00 UTC, load test: ". It is empty if
// nothing is known. The date is omitted if the hold ends on the day of its grant.
func Lead(a v1alpha1.Attribution, granted time.Time) string {
	if attribution.Person(a) == "" && a.Reason == "" && a.EndTime == nil {
		return ""
	}
	return attribution.StoredSummary(a, "a client", granted) + ": "
}

// holderName returns the owner of a hold, or the name of its claim, whose owner is only a UID.
func holderName(v View, h v1alpha1.Hold) string {
	if queue.KindOf(h.Ref) == queue.Claim {
		return cmp.Or(diagnosis.MemberName(v.Claims[h.Ref.UID]), diagnosis.ClaimText(h.Ref))
	}
	return h.Owner
}

// missingLockMessage says that a lock does not exist. Namespaces that the lock does not allow get the same message.
func missingLockMessage(v View, w protocol.Request) string {
	if v.isSharedOnly(w) {
		why, advice := diagnosis.WhyRejected(v.State, w, v.Key.Namespace)
		return fmt.Sprintf("Waiting for DistLock %s: %s. %s", v.Key, why, advice)
	}
	if v.IsCrossNamespace(w) {
		return fmt.Sprintf("Waiting for DistLock %s: %s. %s", v.Key, HiddenLockMessage, diagnosis.RemedyFor(diagnosis.CauseMissing))
	}
	return fmt.Sprintf("Waiting for DistLock %s, which does not exist in this namespace. %s", v.Key.Name, missingLockRemedy(v))
}

// missingLockRemedy returns the remedy for a Job in the namespace of a missing lock.
func missingLockRemedy(v View) string { return v.Remedy + ". " + remedy.RecreateJob.Text() }

// WaitReason returns why a Job waits for a lock, in words that no handover outdates. It does not cover a hub's response.
func WaitReason(v View, job *batchv1.Job, req protocol.Request) diagnosis.WaitReason {
	lock := request.LockOf(job)
	multiLock := protocol.IsMultiLock(lock) // req.MultiLock is false while it reserves
	if multiLock {
		lock = v.Key.Name
	}
	because := func(cause diagnosis.Cause, why, advice string) diagnosis.WaitReason {
		return diagnosis.WaitReason{Cause: cause, Lock: lock, Message: why + ". " + advice}
	}
	ineligible := v.State.CheckEligible(req, v.Key.Namespace)
	rejection, advice := diagnosis.WhyRejected(v.State, req, v.Key.Namespace)
	switch {
	case v.IsCrossNamespace(req) && (v.State.Missing || errors.Is(ineligible, protocol.ErrNamespaceNotAllowed)):
		return because(diagnosis.CauseMissing, HiddenLockMessage, diagnosis.RemedyFor(diagnosis.CauseMissing))
	case v.State.Missing:
		return because(diagnosis.CauseMissing, "it does not exist in this namespace", missingLockRemedy(v))
	case rejection != "":
		return because(diagnosis.CauseRejected, rejection, advice)
	case v.State.Deleted:
		return because(diagnosis.CauseDeleted, "it is being deleted", diagnosis.RemedyFor(diagnosis.CauseDeleted))
	case diagnosis.HasNoToken(v.Lock) && len(v.Lock.Status.Holders) == 0:
		return because(diagnosis.CauseNoToken, protocol.ErrTokensExhausted.Error(), diagnosis.RemedyFor(diagnosis.CauseNoToken))
	case v.Pause != nil:
		return diagnosis.WaitReason{Cause: diagnosis.CausePaused, Lock: lock, Message: "it is " + diagnosis.PauseText(v.Pause)}
	}
	why := "the Job is queued"
	if multiLock {
		lock = request.LockOf(job)
		why = "the Job needs all of them at the same time"
	}
	return because(diagnosis.CauseWaiting, why, remedy.DescribeJob.Text(job.Namespace, job.Name))
}

// HiddenLockMessage is the message for other namespaces. It must not reveal whether the lock exists.
const HiddenLockMessage = "it does not exist, or does not allow this namespace"
