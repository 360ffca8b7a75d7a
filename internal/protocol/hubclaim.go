package protocol

// A hub is the cluster that hosts a lock for several member clusters. A member waits there with a hub claim: a
// LockClaim that represents one local Job or LockClaim, its requester. This file builds that claim. In each reconcile
// of the lock, it also judges whether an existing claim still backs a hold, can still serve a waiter, or can be
// deleted.
//
// Deleting a granted hub claim releases the lock to the other members. That must not happen while the requester can
// still start or run under the claim (rule: exclusion).
//
// A claim's position can change in two ways. A change of priority is an annotation on the claim (see MoveAtHub). A
// yield, which sends the runs of a CronJob to the end of the queue, replaces their claims (see PredatesMove).

import (
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/lockclaim"
	"github.com/distlock-dev/distlock/internal/request"
)

// BacksHold reports whether a hub claim, which may be nil, justifies a local hold with this token. revoked is the
// requester's revoked token.
//
// A greater token at the hub belongs to a later grant, so another cluster may have held the lock in between. A lower
// token is accepted, because earlier versions stored local tokens above the hub's.
func BacksHold(c *v1alpha1.LockClaim, token, revoked int64) bool {
	return lockclaim.HoldsAtHub(c) && !lockclaim.IsWithdrawnAtHub(c, revoked) && c.Status.FencingToken <= token
}

// CanServe reports whether a waiting request can still acquire the lock through its hub claim.
func (s State) CanServe(c *v1alpha1.LockClaim, r Request) bool {
	spent := lockclaim.IsWithdrawnAtHub(c, r.RevokedToken) || lockclaim.HasEndedAtHub(c)
	return !spent && FitsAtHub(c, s.Spec) && !PredatesMove(c, r)
}

// PredatesMove reports whether a hub claim has a position from before a yield, and must be replaced.
func PredatesMove(c *v1alpha1.LockClaim, r Request) bool {
	return r.IsMoved() && lockclaim.MovedTo(c) < r.Move.To
}

// ClaimAtHub returns the hub claim for a request. waited is its local waiting time, grace is its pods' termination
// grace period, and skips makes it a try-lock.
func ClaimAtHub(lock types.NamespacedName, spec v1alpha1.DistLockSpec, r Request, waited, grace time.Duration, skips bool) *v1alpha1.LockClaim {
	annotations := map[string]string{
		v1alpha1.ForAnnotation:          r.Ref.Kind + "/" + NamespaceOf(r.Ref, lock.Namespace) + "/" + r.Ref.Name,
		v1alpha1.InitialAheadAnnotation: strconv.Itoa(int(r.Ahead / time.Second)),
	}
	c := &v1alpha1.LockClaim{
		ObjectMeta: metav1.ObjectMeta{Name: NameAtHub(r.Ref), Annotations: annotations},
		Spec:       v1alpha1.LockClaimSpec{LockName: lock.Namespace + "/" + lock.Name, Mode: &r.Mode, Once: r.Once},
	}
	if r.Mode == v1alpha1.Shared {
		c.Spec.Permits = &r.Permits
		if spec.Capacity != nil { // without a capacity at the hub, the lock is a mutex
			c.Spec.Mode = nil
		}
	}
	if r.modeDependsOnHub() {
		annotations[v1alpha1.SlotCountAnnotation] = strconv.Itoa(int(r.OnSemaphore.Permits))
	}
	if ahead := int32(min(max(waited, 0)+r.Ahead, request.MaxAhead) / time.Second); ahead > 0 { //nolint:gosec // at most an hour
		c.Spec.AheadSeconds = &ahead
	}
	if r.IsMoved() {
		c.Spec.AheadSeconds = nil // the runs join the end of the hub's queue, in order
		annotations[lockclaim.MovedToAnnotation] = strconv.FormatInt(r.Move.To, 10)
	}
	if skips {
		c.Spec.IfHeld = v1alpha1.SkipIfHeld
	}
	if lost := LostAfter(spec, r.Ref); lost > 0 {
		c.Spec.RenewSeconds = new(int32((lost + Margin(lost) + grace + StopTime) / time.Second)) //nolint:gosec // some days at most
	}
	return c
}

// MoveAtHub returns the value of MovedAheadAnnotation that gives a hub claim the current priority of its request, and
// whether it must be written. A claim's spec is immutable, and a new claim could not keep a position that is older than
// request.MaxAhead. A stored claim without InitialAheadAnnotation is not moved, because its initial priority is unknown.
func MoveAtHub(c *v1alpha1.LockClaim, r Request) (seconds string, mustWrite bool) {
	initial, known := lockclaim.InitialAhead(c)
	moved := r.Ahead.Truncate(time.Second) - initial
	canMove := known && lockclaim.IsWaiting(c) && moved.Abs() <= request.MaxAhead
	return strconv.Itoa(int(moved / time.Second)), canMove && moved != lockclaim.MovedAhead(c)
}

// AnySemaphore returns a spec for computing Request.OnSemaphore.
func AnySemaphore() v1alpha1.DistLockSpec { return v1alpha1.DistLockSpec{Capacity: new(int32(1))} }

// modeDependsOnHub reports whether a request is Exclusive only because the local lock has no capacity.
func (r Request) modeDependsOnHub() bool { return r.OnSemaphore != nil && r.OnSemaphore.Mode != r.Mode }

// FitsAtHub reports whether a hub claim expires late enough for the lock's current spec, so that its Job can be stopped
// after a partition.
func FitsAtHub(c *v1alpha1.LockClaim, spec v1alpha1.DistLockSpec) bool {
	holder, _ := RepresentedBy(c)
	lost := LostAfter(spec, holder)
	if lost == 0 || c.Spec.RenewSeconds == nil {
		return lost == 0 && c.Spec.RenewSeconds == nil
	}
	return time.Duration(*c.Spec.RenewSeconds)*time.Second >= lost+Margin(lost)+StopTime
}

// NameAtHub returns the name of the LockClaim at the hub for a Job or LockClaim.
func NameAtHub(ref *v1alpha1.ObjectRef) string {
	const most = 200 // of 253, with the uid
	return strings.TrimRight(ref.Name[:min(len(ref.Name), most)], "-.") + "-" + string(ref.UID)
}

// uidLength is the length of the uid at the end of a name from NameAtHub.
const uidLength = 36

// RepresentedBy returns the Job or LockClaim that a claim from ClaimAtHub represents, and its namespace. It returns
// nil for any other claim.
func RepresentedBy(c *v1alpha1.LockClaim) (ref *v1alpha1.ObjectRef, namespace string) {
	who, start := lockclaim.Requester(c), len(c.Name)-uidLength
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

// Disposal is what a member does with a hub claim that backs no local hold and serves no waiter.
type Disposal int

const (
	// KeepClaim means that its Job or claim may still use it.
	KeepClaim Disposal = iota
	// WithdrawFirst means that another replica may be about to use its grant. Withdraw the token, then delete it.
	WithdrawFirst
	// DeleteClaim means that nothing can start under it.
	DeleteClaim
)

// HubClaimRequester is a live read of the Job or claim that a hub claim represents. The zero value means
// that it is gone or can never start.
type HubClaimRequester struct {
	// Waiting reports whether it has not started but still can.
	Waiting bool
	// Running reports whether it is a resumed Job that may get another pod under this lock.
	Running bool
	// RevokedToken is as in Request.
	RevokedToken int64
}

// DisposalOf decides what to do with a hub claim that a decision no longer needs.
func DisposalOf(c *v1alpha1.LockClaim, user HubClaimRequester) Disposal {
	switch {
	case !user.Waiting && !user.Running, lockclaim.HasGivenUp(c), lockclaim.IsWithdrawnAtHub(c, user.RevokedToken):
		return DeleteClaim
	case user.Running:
		return KeepClaim
	case c.Status.FencingToken != 0:
		return WithdrawFirst
	case lockclaim.HasEndedAtHub(c):
		return DeleteClaim
	}
	return KeepClaim
}
