package report

import (
	"cmp"
	"fmt"
	"time"

	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/protocol"
	"github.com/distlock-dev/distlock/internal/remedy"
)

// PermitsUnused explains that requested permits have no effect on a lock without a capacity.
// It returns "" if that does not apply.
func PermitsUnused(h v1alpha1.Hold, field string, permits *int32) string {
	if h.Mode != v1alpha1.Exclusive || permits == nil || *permits == 1 {
		return ""
	}
	return fmt.Sprintf(", exclusively: %s: %d has no effect without spec.capacity; %s", field, *permits, remedy.SetCapacity)
}

// heldBy names the holder and its blocker.
func heldBy(v View) string {
	holders := protocol.DisplayedHolds(v.Lock.Status)
	h := holders[0]
	if v.Blocker.Hold.Owner != "" && v.Blocker.Reason != diagnosis.ForPause {
		h = v.Blocker.Hold
	}
	a := attributionOf(v, h)
	lead := Lead(a, h.AcquireTime.Time)
	s := fmt.Sprintf("held by %s%s with fencing token %d since %s%s",
		lead, holderName(v, h), h.FencingToken, diagnosis.TimeText(h.AcquireTime.Time), attribution.Details(a))
	if lead == "" && a.EndTime != nil {
		s += ", until " + diagnosis.TimeText(a.EndTime.Time)
	}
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
		return lockclaim.AttributionOf(c) // the lock has only the first few
	}
	return protocol.AttributionIn(v.Lock.Status, h.Owner)
}

// Lead returns the text that precedes a holder's name, such as "anna, until 17:00 UTC, load test: ". It is empty if
// neither a person nor a reason is known. The date is omitted if the hold ends on the day of its grant.
func Lead(a v1alpha1.Attribution, granted time.Time) string {
	if attribution.Person(a) == "" && a.Reason == "" {
		return ""
	}
	return attribution.StoredSummary(a, "a client", granted) + ": "
}

// holderName returns the name of a hold's Job or claim, or else its owner.
func holderName(v View, h v1alpha1.Hold) string {
	if protocol.DecodeRef(h.Ref).Kind == protocol.KindClaim {
		return cmp.Or(diagnosis.MemberName(v.Claims[h.Ref.UID]), diagnosis.ClaimText(h.Ref))
	}
	if protocol.IsJob(h.Ref) {
		return attribution.NameOf(h.Owner, h.Ref)
	}
	return h.Owner
}
