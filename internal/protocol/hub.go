package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A lock with spec.hub lives in another cluster, the hub. Each Job and LockClaim that wants the lock
// here has a LockClaim there (see ClaimAtHub). The hub decides whose turn it is, and about the tokens.
// The lock here only says who of this cluster has it.

// Reason a lock that lives in a hub isn't granted here.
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
	// ConfirmedAt is when the hub was asked, by the clock of this cluster's API server.
	ConfirmedAt time.Time
	// HasSlots: the hub has granted slots with the token.
	HasSlots bool
	// Done: the hub remembers that its work has succeeded.
	Done bool
	// Reason it is not granted the lock.
	Reason string
}

func (a AtHub) notGranted() error {
	return fmt.Errorf("%w: %s", ErrAtHub, cmp.Or(a.Reason, "no response yet"))
}

// WhyWaiting returns why a request in Waiting is not granted. A hub responds to each one separately.
func (e Effects) WhyWaiting(r Request) error {
	if errors.Is(e.BlockedBy, ErrAtHub) {
		return r.AtHub.notGranted()
	}
	return e.BlockedBy
}

// grant grants the lock to a request, or returns why not. Nobody gets past those that wait, except at
// a hub, which has its own queue.
func (g *grants) grant(r Request, now time.Time) (State, error) {
	switch {
	case g.state.Spec.Hub != nil:
		return g.grantFromHub(r, now)
	case g.blockedBy != nil:
		return g.state, g.blockedBy
	case r.awaitsPredecessor:
		return g.state, ErrHeld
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
		return s, r.AtHub.notGranted()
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
	next.Status.Holders[len(next.Status.Holders)-1].RenewTime = metav1.NewMicroTime(r.AtHub.ConfirmedAt.Truncate(time.Microsecond))
	return next, nil
}

// CheckHubToken fails with ErrTokenBehind unless a token of the hub is above the last local token.
func (s State) CheckHubToken(token int64) error {
	if last := s.Status.FencingToken; token <= last {
		return fmt.Errorf("%w: the hub granted %d, but this cluster has already used %d; on the hub, run kubectl distlock raise --to %d -n %s %s",
			ErrTokenBehind, token, last, last, s.key.Namespace, s.key.Name)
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

// HubLease is the state of a local hold under spec.hub.lostAfterSeconds. The zero value means that
// the hold needs no renewal.
type HubLease struct {
	// Limit is the time without a renewal after which the holder must stop.
	Limit time.Duration
	// Age is the time since the hub last confirmed the hold.
	Age time.Duration
}

// HubLeaseOf returns the lease of a hold that was observed without a renewal for the given time. now
// is by the clock of this cluster's API server.
func (s State) HubLeaseOf(h v1alpha1.Hold, unchanged time.Duration, now time.Time) HubLease {
	return HubLease{Limit: LostAfter(s.Spec, h.Ref), Age: max(now.Sub(h.RenewTime.Time), unchanged)}
}

// UntilRenewal returns the time until the next renewal, which is negative if that is overdue.
func (l HubLease) UntilRenewal() time.Duration { return l.Limit/3 - l.Age }

// RenewalIsDue reports whether the hold has to be renewed now.
func (l HubLease) RenewalIsDue() bool { return l.Limit > 0 && l.UntilRenewal() <= 0 }

// HasExpired reports whether the holder must stop.
func (l HubLease) HasExpired() bool { return l.Limit > 0 && l.Age >= l.Limit }
