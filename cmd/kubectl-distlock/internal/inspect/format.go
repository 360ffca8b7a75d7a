package inspect

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/attribution"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/printable"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// None is displayed for an absent value.
const None = "<none>"

// Age returns the time since t as kubectl prints it, by this machine's clock.
func Age(t time.Time) string {
	if t.IsZero() {
		return None
	}
	return duration.HumanDuration(time.Since(t))
}

// Relative returns a time such as "in 5s" or "3m ago".
func Relative(t time.Time) string {
	if left := time.Until(t); left > 0 {
		return "in " + duration.HumanDuration(left)
	}
	return Age(t) + " ago"
}

func seconds(n int32) string { return (time.Duration(n) * time.Second).String() }

// Summary describes a holder or waiter, such as "anna, until 17:00, load test" or "Job/nightly".
func Summary(u *diagnosis.Usage, owner string, ref *v1alpha1.ObjectRef) string {
	return attribution.Summary(u.Attribution(owner, ref), u.Name(owner, ref), time.Now())
}

// Identify is Summary followed by the holder's name, if it has left that out.
func Identify(u *diagnosis.Usage, h v1alpha1.Hold) string {
	name := u.Name(h.Owner, h.Ref)
	person := attribution.Person(u.Attribution(h.Owner, h.Ref))
	if person == "" || person == name {
		return Summary(u, h.Owner, h.Ref)
	}
	return Summary(u, h.Owner, h.Ref) + " (" + name + ")"
}

// Holders summarizes the holders of a lock, such as "Job/nightly +2".
func Holders(u *diagnosis.Usage) string {
	return HoldersAs(u, func(h v1alpha1.Hold) string { return Summary(u, h.Owner, h.Ref) })
}

// HoldersAs is Holders with another description of the first hold.
func HoldersAs(u *diagnosis.Usage, describe func(v1alpha1.Hold) string) string {
	holds := protocol.DisplayedHolds(u.Lock.Status)
	if len(holds) == 0 && u.Pause() != nil {
		return None + " (paused)"
	}
	if len(holds) == 0 && BusyKeys(u) != "" {
		return BusyKeys(u)
	}
	if len(holds) == 0 {
		return None
	}
	s := describe(NamedHold(u))
	switch {
	case u.IsOrphaned(holds[0]), u.AwaitsLatePods(holds[0]):
		s += " (" + diagnosis.GoneText(holds[0].Ref) + ")"
	case holds[0].RevokeTime != nil:
		s += " (revoked)"
	}
	if more := len(holds) - 1; more > 0 {
		s += fmt.Sprintf(" +%d", more)
	}
	switch pauses := len(u.Pauses()); {
	case pauses > 1 && protocol.IsPauseHold(holds[0]):
		s += " (paused, and " + diagnosis.OtherPauses(pauses-1) + ")"
	case pauses > 0 || slices.ContainsFunc(u.Lock.Status.Holders, protocol.IsPauseHold):
		s += " (paused)"
	}
	return s
}

// NamedHold returns the hold that stands for a held lock in a summary, which is its first. If that is a pause, it gets the owner
// of the pause that ends last, even if that one is still queued.
func NamedHold(u *diagnosis.Usage) v1alpha1.Hold {
	h := u.Lock.Status.Holders[0]
	if last := u.Pause(); last != nil && protocol.IsPauseHold(h) {
		h.Owner = protocol.ClaimOwner(last.UID)
		h.Ref = protocol.ClaimRef(last.Name, last.UID)
	}
	return h
}

// BusyKeys counts the busy keys of a parent, such as "2 busy keys". It returns "" if none is known.
func BusyKeys(u *diagnosis.Usage) string {
	switch {
	case u.Keys == nil || len(u.Keys.Busy) == 0:
		return ""
	case len(u.Keys.Busy) == 1:
		return "1 busy key"
	}
	return fmt.Sprintf("%d busy keys", len(u.Keys.Busy))
}

// FirstAttribution returns the attribution of the holder that Holders names, or the zero value.
func FirstAttribution(u *diagnosis.Usage) v1alpha1.Attribution {
	if len(u.Lock.Status.Holders) == 0 {
		return v1alpha1.Attribution{}
	}
	h := NamedHold(u)
	return u.Attribution(h.Owner, h.Ref)
}

// State continues "the lock is".
func State(u *diagnosis.Usage) string {
	switch l := u.Lock; {
	case u.Pause() != nil:
		return diagnosis.PausesText(u.Pauses())
	case len(l.Status.Holders) > 0:
		holders := HoldersAs(u, func(h v1alpha1.Hold) string { return Identify(u, h) })
		return fmt.Sprintf("held by %s, acquired %s ago%s", holders, Age(l.Status.Holders[0].AcquireTime.Time), attribution.Details(FirstAttribution(u)))
	case l.Spec.PerKey:
		return "a parent, so only its keys are granted"
	case l.Spec.Hub != nil:
		return "not held in this cluster; hub " + l.Spec.Hub.Name + " grants it"
	case l.Status.ClosedSeconds > 0:
		return "in cooldown for " + cooldownLeft(l)
	case len(l.Status.Queue) > 0:
		return "not yet granted to the next waiter"
	}
	return "free"
}

// CooldownEnd returns when a lock's cooldown ends. It is zero if there is none, or if the controller has not stored its beginning.
func CooldownEnd(l *v1alpha1.DistLock) time.Time {
	began := protocol.TimeOfToken(l.Status.TokenTimes, l.Status.FencingToken)
	if l.Status.ClosedSeconds == 0 || began.IsZero() {
		return time.Time{}
	}
	return began.Add(protocol.State{Spec: l.Spec, Status: l.Status}.CooldownRemaining(0))
}

// cooldownLeft continues "in cooldown for", by this machine's clock.
func cooldownLeft(l *v1alpha1.DistLock) string {
	end := CooldownEnd(l)
	if end.IsZero() {
		return "up to " + seconds(l.Status.ClosedSeconds)
	}
	return "another " + duration.HumanDuration(max(time.Until(end), 0))
}

// Expiry is when a hold ends unless it is renewed. That time is by the holder's clock, and is
// compared with this machine's. So it is only a hint.
func Expiry(h v1alpha1.Hold, a v1alpha1.Attribution) string {
	switch {
	case a.EndTime != nil:
		return Relative(a.EndTime.Time)
	case protocol.InSession(h):
		return "with its session"
	case h.ExpiryTime != nil:
		return Relative(h.ExpiryTime.Time)
	case h.Ref != nil:
		return "with its " + h.Ref.Kind
	}
	return None
}

// Permits is PermitsTaken, or "Exclusive" if such a hold leaves none of a lock's capacity to others.
func Permits(l *v1alpha1.DistLock) string {
	if l.Spec.Permits() != nil && IsHeldExclusively(l) {
		return string(v1alpha1.Exclusive)
	}
	return PermitsTaken(l)
}

// IsHeldExclusively reports whether a lock has an Exclusive hold. That of a pause does not count while a Job is running during it.
func IsHeldExclusively(l *v1alpha1.DistLock) bool {
	return len(l.Status.Holders) > 0 && l.Status.Holders[0].Mode == v1alpha1.Exclusive
}

// PermitsTaken returns the permits of a lock's holds and its capacity, such as 2/4.
func PermitsTaken(l *v1alpha1.DistLock) string {
	if l.Spec.Permits() == nil {
		return None
	}
	var taken int64
	for _, h := range protocol.DisplayedHolds(l.Status) {
		taken += int64(h.Permits)
	}
	return fmt.Sprintf("%d/%d", taken, *l.Spec.Permits())
}

// HoldMode returns the mode of a hold with its slots or permits.
func HoldMode(l *v1alpha1.DistLock, h v1alpha1.Hold) string {
	if slots := protocol.SlotsOf(l.Status, h.Owner); slots != "" {
		return fmt.Sprintf("%s (%s)", h.Mode, slots)
	}
	return Mode(h.Mode, h.Permits)
}

// Mode returns a mode with its permits.
func Mode(m v1alpha1.Mode, permits int32) string {
	if m == v1alpha1.Shared && permits != 1 {
		return fmt.Sprintf("%s (%d permits)", m, permits)
	}
	return string(m)
}

// Setting is a line of a lock's description.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Settings describes a lock and its spec.
func Settings(l *v1alpha1.DistLock) (all []Setting) {
	add := func(applies bool, name string, value any) {
		if applies {
			all = append(all, Setting{name, fmt.Sprint(value)})
		}
	}
	lease := cmp.Or(l.Spec.LeaseDurationSeconds, v1alpha1.DefaultLeaseSeconds)
	key, hasKey := protocol.OriginalKey(l.Name)
	add(true, "Name", l.Name)
	add(true, "Namespace", l.Namespace)
	add(hasKey && protocol.ParentRef(l) != nil, "Key", printable.Quote(key))
	add(true, "Age", Age(l.CreationTimestamp.Time))
	add(true, "Fencing Token", l.Status.FencingToken)
	add(l.Spec.MinFencingToken > 0, "Min Token", l.Spec.MinFencingToken)
	add(true, "Permits", Permits(l))
	add(lease != v1alpha1.DefaultLeaseSeconds, "Lease", seconds(lease))
	add(len(l.Spec.Slots) > 0, "Slots", strings.Join(l.Spec.Slots, ", "))
	add(l.Spec.Hub != nil, "Hub", ptr.Deref(l.Spec.Hub, v1alpha1.Hub{}).Name)
	add(l.Spec.PerKey, "Per Key", "yes: "+l.Name+".KEY is created on first use")
	add(len(l.Spec.AllowedNamespaces) > 0, "Shared With", strings.Join(l.Spec.AllowedNamespaces, ", "))
	add(l.Spec.Remember > 0, "Run Once", fmt.Sprintf("keeps %d records; done: %s", l.Spec.Remember, cmp.Or(strings.Join(l.Status.Done, ", "), None)))
	add(l.Spec.MinHoldSeconds > 0, "Min Hold", seconds(l.Spec.MinHoldSeconds))
	add(l.Spec.MaxHoldSeconds != nil, "Max Hold", timeLimit(l.Spec.MaxHoldSeconds, cmp.Or(l.Spec.MaxHoldPolicy, "Fail if the Job has run")))
	add(l.Spec.StartTimeoutSeconds != nil, "Start Timeout", timeLimit(l.Spec.StartTimeoutSeconds, l.Spec.MaxHoldPolicy))
	add(l.Spec.LockDelaySeconds > 0, "Lock Delay", seconds(l.Spec.LockDelaySeconds))
	add(l.Status.ClosedSeconds > 0, "Cooldown", "for "+cooldownLeft(l))
	add(l.DeletionTimestamp != nil, "Deleted", "yes: it is no longer granted")
	return all
}

// timeLimit describes a limit in seconds, and what happens to a Job that exceeds it.
func timeLimit(limit *int32, policy v1alpha1.MaxHoldPolicy) string {
	if ptr.Deref(limit, 0) == 0 {
		return "disabled"
	}
	return fmt.Sprintf("%s (then %s)", seconds(*limit), cmp.Or(policy, v1alpha1.MaxHoldRequeue))
}

// CronJobs lists the CronJobs that name a lock, with their schedules.
func CronJobs(u *diagnosis.Usage) []Setting {
	all := make([]Setting, len(u.CronJobs))
	for i, c := range u.CronJobs {
		all[i] = (Setting{u.ObjectName("CronJob", c), c.Spec.Schedule})
		if ptr.Deref(c.Spec.Suspend, false) {
			all[i].Value += " (suspended)"
		}
	}
	return all
}

// LeaseHasExpired reports whether a Lease is overdue at a time on the API server's clock.
func LeaseHasExpired(l coordinationv1.LeaseSpec, now time.Time) bool {
	return l.RenewTime == nil || now.Sub(l.RenewTime.Time) > time.Duration(ptr.Deref(l.LeaseDurationSeconds, 0))*time.Second
}
