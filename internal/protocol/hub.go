package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A lock with spec.hub lives in another cluster, the hub. Each Job and LockClaim that wants the lock
// here has a LockClaim there (see ClaimAtHub). The hub decides whose turn it is, and about the tokens.
// The lock here only says who of this cluster has it.

// Why a lock that lives in a hub isn't granted here.
var (
	// ErrAtHub: the lock lives in a hub, which has not granted it.
	ErrAtHub = errors.New("not granted by its hub")
	// ErrTokenBehind: the hub's tokens are not greater than those that the lock has granted here.
	ErrTokenBehind = errors.New("not granted, because the fencing tokens of its hub are too low")
)

// AtHub is what the hub says about a request. The zero value stands for nothing.
type AtHub struct {
	// Token is that of its hold there; zero: it is not granted the lock.
	Token int64
	// Proven is when the hub was asked, by the clock of this cluster's API server.
	Proven time.Time
	// HasSlots: the hub has granted slots with the token.
	HasSlots bool
	// Done: the hub remembers that its work has succeeded.
	Done bool
	// Why it is not granted the lock.
	Why string
}

// grant grants the lock to a request, or returns why not. Nobody gets past those that wait, except at
// a hub, which has its own queue.
func (g *grants) grant(r Request, now time.Time) (State, error) {
	switch {
	case g.state.Spec.Hub != nil:
		return g.grantFromHub(r, now)
	case g.why != nil:
		return g.state, g.why
	}
	s := g.state
	s.leastToken = min(r.RevokedToken+1, v1alpha1.MaxToken) // matters only if the lock was recreated with lower tokens
	next, err := s.Grant(r.Waiter, now)
	if err == nil && r.FromMember && slices.ContainsFunc(g.granted, func(h v1alpha1.Hold) bool { return h.Ref != nil && h.Ref.APIVersion == r.Ref.APIVersion }) {
		return g.state, errNextWrite // a member learns of its grants one by one, and can use each token only once
	}
	return next, err
}

// errNextWrite means that there is room for a request, but it needs a token of its own. The current
// write triggers the reconcile that grants it.
var errNextWrite = fmt.Errorf("%w", ErrQueued)

// grantFromHub grants the lock to a request that holds it at the hub. The hold has exactly the
// hub's token (rule: fencing). A write can store only one token, so the lowest goes first.
func (g *grants) grantFromHub(r Request, now time.Time) (State, error) {
	s := g.state
	switch {
	case r.Running || len(g.waiting) > 0 && g.waiting[0].Running:
		return s, ErrHeld // by pods that run without it
	case r.AtHub.Token == 0:
		return s, fmt.Errorf("%w: %s", ErrAtHub, cmp.Or(r.AtHub.Why, "it has yet to answer"))
	case r.AtHub.Token != g.hubToken:
		return s, cmp.Or(s.CheckHubToken(r.AtHub.Token), errNextWrite)
	}
	s.hubToken = g.hubToken
	if r.AtHub.HasSlots && r.modeDependsOnHub() {
		r.Waiter = *r.OnSemaphore
	}
	next, err := s.Grant(r.Waiter, now)
	if err != nil {
		return g.state, err
	}
	next.hubToken = 0
	next.Status.Holders[len(next.Status.Holders)-1].RenewTime = metav1.NewMicroTime(r.AtHub.Proven.Truncate(time.Microsecond))
	return next, nil
}

// CheckHubToken fails with ErrTokenBehind unless a token of the hub is above the last local token.
func (s State) CheckHubToken(token int64) error {
	if last := s.Status.FencingToken; token <= last {
		return fmt.Errorf("%w: the hub has granted %d, and here %d was granted before; raise the tokens there, with kubectl distlock raise --to %d", ErrTokenBehind, token, last, last)
	}
	return nil
}

// lowestHubToken returns the lowest usable token that the hub has granted to a request, or zero.
func (s State) lowestHubToken(requests []Request) (lowest int64) {
	for _, r := range requests {
		if token := r.AtHub.Token; token > s.Status.FencingToken && (lowest == 0 || token < lowest) {
			lowest = token
		}
	}
	return lowest
}

// renewAtHub notes that the hub has renewed a hold. So each replica knows for how long the hold is
// valid, also when it can't reach the hub, or has just started.
func (s State) renewAtHub(owner string, at time.Time) State {
	i := s.holdIndex(owner)
	if i < 0 || s.Status.Holders[i].RevokeTime != nil || !at.After(s.Status.Holders[i].RenewTime.Time) {
		return s
	}
	next := s.clone()
	next.Status.Holders[i].RenewTime = metav1.NewMicroTime(at.Truncate(time.Microsecond))
	return next
}

// LostAfter returns for how long this cluster may be cut off from the hub before it stops a Job that holds
// the lock; zero: for ever. A LockClaim keeps it: nobody can stop the work that is done under one.
func LostAfter(spec v1alpha1.DistLockSpec, holder *v1alpha1.ObjectRef) time.Duration {
	if spec.Hub == nil || spec.Hub.LostAfterSeconds == nil || holder == nil || holder.Kind != "Job" {
		return 0
	}
	return time.Duration(*spec.Hub.LostAfterSeconds) * time.Second
}

// StopTime is how much longer than LostAfter the hub waits before it gives the lock to others, apart
// from the time that the pods of a Job may take to end. It covers a start that was under way.
const StopTime = 3 * time.Minute

// ClaimAtHub returns the LockClaim with which a request asks the hub for a lock. waited is for how
// long it has waited here, and grace how long its pods may take to end. skips: it doesn't wait there.
func ClaimAtHub(lock types.NamespacedName, spec v1alpha1.DistLockSpec, r Request, waited, grace time.Duration, skips bool) *v1alpha1.LockClaim {
	c := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{
			Name:        NameAtHub(r.Ref),
			Annotations: map[string]string{v1alpha1.ForAnnotation: r.Ref.Kind + "/" + NamespaceOf(r.Ref, lock.Namespace) + "/" + r.Ref.Name},
		},
		Spec: v1alpha1.LockClaimSpec{LockName: lock.Namespace + "/" + lock.Name, Mode: &r.Mode, Once: r.Once},
	}
	if r.Mode == v1alpha1.Shared {
		c.Spec.Permits = &r.Permits
		if spec.Capacity != nil { // without a capacity there, it is for one at a time
			c.Spec.Mode = nil
		}
	}
	if r.modeDependsOnHub() {
		c.Spec.Mode, c.Spec.Permits = nil, &r.OnSemaphore.Permits
	}
	if ahead := int32(min(max(waited, 0)+r.Ahead, maxAhead) / time.Second); ahead > 0 { //nolint:gosec // at most an hour
		c.Spec.AheadSeconds = &ahead
	}
	if skips {
		c.Spec.IfHeld = v1alpha1.SkipIfHeld
	}
	if lost := LostAfter(spec, r.Ref); lost > 0 {
		c.Spec.RenewSeconds = new(int32((lost + Margin(lost) + grace + StopTime) / time.Second)) //nolint:gosec // some days at most
	}
	return c
}

// AnySemaphore returns a spec for computing Request.OnSemaphore.
func AnySemaphore() v1alpha1.DistLockSpec { return v1alpha1.DistLockSpec{Capacity: new(int32(1))} }

// modeDependsOnHub reports whether a request is Exclusive only because the local lock has no capacity.
func (r Request) modeDependsOnHub() bool { return r.OnSemaphore != nil && r.OnSemaphore.Mode != r.Mode }

// FitsAtHub reports whether a claim at the hub lasts for as long as the lock asks for now: at least until
// this cluster has stopped the Job, if it is cut off.
func FitsAtHub(c *v1alpha1.LockClaim, spec v1alpha1.DistLockSpec) bool {
	holder, _ := StandsFor(c)
	lost := LostAfter(spec, holder)
	if lost == 0 || c.Spec.RenewSeconds == nil {
		return lost == 0 && c.Spec.RenewSeconds == nil
	}
	return time.Duration(*c.Spec.RenewSeconds)*time.Second >= lost+Margin(lost)+StopTime
}

// IsFromMember reports whether a member cluster created a claim, with ClaimAtHub.
func IsFromMember(c *v1alpha1.LockClaim) bool { return c.Annotations[v1alpha1.ForAnnotation] != "" }

// HoldsAtHub reports whether a claim at the hub has a hold that was not revoked.
func HoldsAtHub(c *v1alpha1.LockClaim) bool {
	return c != nil && c.DeletionTimestamp == nil && slices.ContainsFunc(c.Status.Conditions, func(c metav1.Condition) bool {
		return c.Type == v1alpha1.GrantedCondition && c.Status == metav1.ConditionTrue
	})
}

// IsOverAtHub reports whether the hub never grants a claim the lock again.
func IsOverAtHub(c *v1alpha1.LockClaim) bool {
	return ClaimGaveUp(c) || hasReason(c, v1alpha1.ReasonRevoked, v1alpha1.ReasonLost)
}

// IsWithdrawnAtHub reports whether the token of a hub claim is unusable for a Job or claim with the
// given revoked token. Such a hub claim is about to be deleted.
func IsWithdrawnAtHub(c *v1alpha1.LockClaim, revoked int64) bool {
	return c.Status.FencingToken != 0 && c.Status.FencingToken <= revoked
}

// NameAtHub returns the name of the LockClaim at the hub for a Job or LockClaim.
func NameAtHub(ref *v1alpha1.ObjectRef) string {
	const most = 200 // of 253, with the uid
	return strings.TrimRight(ref.Name[:min(len(ref.Name), most)], "-.") + "-" + string(ref.UID)
}

// uidLength is the length of the uid at the end of a name from NameAtHub.
const uidLength = 36

// StandsFor returns the Job or LockClaim for which a claim at the hub was made by ClaimAtHub, and its
// namespace. It returns nil for any other claim.
func StandsFor(c *v1alpha1.LockClaim) (ref *v1alpha1.ObjectRef, namespace string) {
	who, start := c.Annotations[v1alpha1.ForAnnotation], len(c.Name)-uidLength
	if who == "" || start <= 0 {
		return nil, ""
	}
	kind, rest, _ := strings.Cut(who, "/")
	namespace, name, _ := strings.Cut(rest, "/")
	uid := types.UID(c.Name[start:])
	if kind == "Job" {
		return JobRef(name, uid), namespace
	}
	return ClaimRef(name, uid), namespace
}
