package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// A lock with spec.hub is hosted by another cluster, the hub, and this cluster is one of its members. The local Jobs
// and LockClaims that request it wait with a LockClaim there (see ClaimAtHub). The hub decides the order and issues the
// tokens. The local lock only records this cluster's holders.
//
// Decide therefore grants such a lock only to a request that holds it at the hub. Otherwise two members could hold it
// at the same time. If the hub may give the lock away during a partition, HubLease makes the local holder stop first.

// Reasons why a hub lock is not granted locally.
var (
	// ErrAtHub means that the lock's hub has not granted the request.
	ErrAtHub = errors.New("not granted by its hub")
	// ErrTokenBehind means that the hub's token does not exceed those already granted locally.
	ErrTokenBehind = errors.New("not granted, because the fencing tokens of its hub are too low")
)

// AtHub is the hub's response to a request. The zero value means no response.
type AtHub struct {
	// Token is the token of the hub's grant, or zero.
	Token int64
	// ConfirmedAt is when the hub was queried, on the local API server's clock.
	ConfirmedAt time.Time
	// HasSlots means that the grant includes slots.
	HasSlots bool
	// Done means that the hub has recorded the request's work as successful.
	Done bool
}

// grantFromHub grants the lock to a request that holds it at the hub. The hold has exactly the
// hub's token (rule: fencing). A write can store only one token, so the lowest goes first.
func (g *grantResult) grantFromHub(r Request, now time.Time) (State, error) {
	s := g.state
	behindRunningJob := len(g.waiting) > 0 && g.waiting[0].Running
	switch {
	case r.Running || behindRunningJob:
		return s, ErrHeld // pods are running without the lock
	case r.AtHub.Token == 0:
		return s, ErrAtHub
	case r.AtHub.Token != g.hubToken:
		return s, cmp.Or(s.CheckHubToken(r.AtHub.Token), errNeedsOwnToken)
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

// renewAtHub records a renewal at the hub, so that a replica knows the hold's validity even after a restart or during
// a partition.
func (s State) renewAtHub(owner string, at time.Time) State {
	i := s.holdIndex(owner)
	if i < 0 || s.Status.Holders[i].RevokeTime != nil || !at.After(s.Status.Holders[i].RenewTime.Time) {
		return s
	}
	next := s.clone()
	next.Status.Holders[i].RenewTime = metav1.NewMicroTime(at.Truncate(time.Microsecond))
	return next
}

// LostAfter returns how long this cluster may be partitioned from the hub before it stops a holding Job, or zero for
// no limit. It does not apply to LockClaims, whose work can't be stopped.
func LostAfter(spec v1alpha1.DistLockSpec, holder *v1alpha1.ObjectRef) time.Duration {
	hasLimit := spec.Hub != nil && spec.Hub.LostAfterSeconds != nil
	isJob := IsJob(holder)
	if !hasLimit || !isJob {
		return 0
	}
	return time.Duration(*spec.Hub.LostAfterSeconds) * time.Second
}

// StopTime is how long the hub waits beyond LostAfter and the pods' grace period before it grants the lock again. It
// covers a start that is in flight.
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

// MemberLost is the reason for deferring a request from a member whose Lease has expired.
const MemberLost = "its cluster has stopped renewing Lease " + v1alpha1.MemberLease + " at the hub"
