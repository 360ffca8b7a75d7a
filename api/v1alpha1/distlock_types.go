package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Mode says whether a lock is held alone or together with others.
//
// +kubebuilder:validation:Enum=Exclusive;Shared
type Mode string

const (
	// Exclusive means that the hold is the only one.
	Exclusive Mode = "Exclusive"
	// Shared means that there may be other Shared holds at the same time: readers,
	// or the permits of a semaphore.
	Shared Mode = "Shared"
)

// DistLock is a lock that Jobs, LockClaims and programs take in turns: those of its
// namespace, and of others that it allows. For a plain lock, create it with an empty
// spec. Who holds it, until when and with which fencing token is in its status, so
// applying the manifest again never changes who holds it.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=dl
// +kubebuilder:selectablefield:JSONPath=`.status.lastGranted`
// +kubebuilder:selectablefield:JSONPath=`.status.lastClient`
// +kubebuilder:printcolumn:name="Holder",type=string,JSONPath=`.status.holders[*].owner`,description="Owners of the holds."
// +kubebuilder:printcolumn:name="Token",type=integer,JSONPath=`.status.fencingToken`,description="The last fencing token."
// +kubebuilder:printcolumn:name="Expiry",type=string,JSONPath=`.status.holders[*].expiryTime`,description="When the leases end unless they are renewed; empty for a hold without a lease."
// +kubebuilder:printcolumn:name="Waiting",type=integer,JSONPath=`.status.waiting`,description="How many wait; may be some seconds old."
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:validation:XValidation:rule="(has(self.status) && has(self.status.fencingToken) ? self.status.fencingToken : 0) >= (has(oldSelf.status) && has(oldSelf.status.fencingToken) ? oldSelf.status.fencingToken : 0)",message="status.fencingToken must not decrease: write back the status as it was read"
// +kubebuilder:validation:XValidation:rule="!has(self.status) || !has(self.status.holders) || (self.status.holders.all(h, h.fencingToken <= (has(oldSelf.status) && has(oldSelf.status.fencingToken) ? oldSelf.status.fencingToken : 0) || h.fencingToken == (has(self.status.fencingToken) ? self.status.fencingToken : 0)) && (has(oldSelf.status) && has(oldSelf.status.holders) ? sets.contains(oldSelf.status.holders.map(o, [string(o.fencingToken), o.owner]), self.status.holders.map(h, h.fencingToken <= (has(oldSelf.status) && has(oldSelf.status.fencingToken) ? oldSelf.status.fencingToken : 0), [string(h.fencingToken), h.owner])) : self.status.holders.all(h, h.fencingToken > (has(oldSelf.status) && has(oldSelf.status.fencingToken) ? oldSelf.status.fencingToken : 0))))",message="status.holders: a new hold must carry status.fencingToken, raised in the same write"
// +kubebuilder:validation:XValidation:rule="!has(self.status) || !has(self.status.holders) || self.status.holders.size() <= 1 || self.status.holders.all(h, h.mode == 'Shared')",message="status.holders: an Exclusive hold must be alone"
// +kubebuilder:validation:XValidation:rule="!has(self.status) || !has(self.status.holders) || !has(self.spec) || !has(self.spec.capacity) || self.status.holders.all(h, h.mode == 'Exclusive' || h.fencingToken <= (has(oldSelf.status) && has(oldSelf.status.fencingToken) ? oldSelf.status.fencingToken : 0)) || self.status.holders.map(h, h.permits).sum() <= self.spec.capacity",message="status.holders: the permits of the Shared holds must add up to at most spec.capacity when one is granted"
// +kubebuilder:validation:XValidation:rule="((has(self.spec) && (has(self.spec.remember) || has(self.spec.slots) || has(self.spec.minFencingToken) || has(self.spec.hub))) ? (has(self.status) && has(self.status.rules)) || (!(has(self.status) && has(self.status.holders) && self.status.holders.size() > 0) && !(has(oldSelf.status) && has(oldSelf.status.rules))) : !((has(oldSelf.spec) && (has(oldSelf.spec.remember) || has(oldSelf.spec.slots) || has(oldSelf.spec.minFencingToken) || has(oldSelf.spec.hub))) && (has(oldSelf.status) && has(oldSelf.status.holders) && oldSelf.status.holders.size() > 0))) && ((has(self.spec) && has(self.spec.slots)) == (has(oldSelf.spec) && has(oldSelf.spec.slots)) || !(has(oldSelf.status) && has(oldSelf.status.holders) && oldSelf.status.holders.size() > 0))",message="spec.remember and spec.slots: set or remove them while the lock is free; if they did not change, what writes this is too old for them: update it"
// +kubebuilder:validation:XValidation:rule="(has(self.spec) && has(self.spec.hub) ? [self.spec.hub] : []) == (has(oldSelf.spec) && has(oldSelf.spec.hub) ? [oldSelf.spec.hub] : []) || !has(oldSelf.status) || !has(oldSelf.status.holders) || oldSelf.status.holders.size() == 0",message="spec.hub: set, change or remove it while the lock is free"
// +kubebuilder:validation:XValidation:rule="!has(self.spec) || !has(self.spec.slots) || !has(self.status) || !has(self.status.holders) || self.status.holders.exists(h, h.mode == 'Exclusive') || self.status.holders.map(h, h.permits).sum() == (has(self.status.slots) ? self.status.slots.size() : 0)",message="status.slots: each Shared hold must have as many as it has permits"
type DistLock struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// The settings of the lock; written by its users.
	// +optional
	// +kubebuilder:default={}
	Spec DistLockSpec `json:"spec,omitempty"`
	// Who holds the lock and who waits. The holders and the controller write it,
	// always guarded by resourceVersion. Do not write it by hand.
	// +optional
	Status DistLockStatus `json:"status,omitempty"`
}

// DistLockSpec has the settings of a lock. A change affects only later grants.
// Holds stay as they were granted.
//
// +kubebuilder:validation:XValidation:rule="!has(self.slots) || !has(self.capacity)",message="spec.capacity does not go with spec.slots: their number is the capacity; leave it out"
// +kubebuilder:validation:XValidation:rule="!has(self.hub) || !has(self.slots) && !has(self.remember)",message="spec.slots and spec.remember do not go with spec.hub: set them at the hub, and leave them out here"
type DistLockSpec struct {
	// How many seconds a leased hold lasts if it is not renewed, 3 to 3600. A
	// holder may ask for another lease. The hold of a Job, or of a LockClaim
	// without a lease, has none: it lasts as long as the Job or the claim.
	// +optional
	// +kubebuilder:default=15
	// +kubebuilder:validation:Minimum=3
	// +kubebuilder:validation:Maximum=3600
	LeaseDurationSeconds int32 `json:"leaseDurationSeconds,omitempty"`
	// Makes the lock a semaphore: how many permits Shared holds may use together. A
	// request without a mode is then Shared, and takes one permit. Without a
	// capacity such a request is Exclusive, and up to 256 Shared holds can share
	// the lock. If you lower the capacity, the holders keep their permits, and
	// nobody new is granted any until they fit.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1000000
	Capacity *int32 `json:"capacity,omitempty"`
	// If a hold ends within so many seconds after its grant, 0 to 3600, the lock
	// stays closed for the rest of that time. Use this for runs that are shorter
	// than the difference between the clocks of those who start them.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=3600
	MinHoldSeconds int32 `json:"minHoldSeconds,omitempty"`
	// Revokes a hold after so many seconds, 1 to 2592000 (30 days). The controller
	// counts from when it first saw the hold. Without this, a hold may last for
	// ever.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=2592000
	MaxHoldSeconds *int32 `json:"maxHoldSeconds,omitempty"`
	// How many seconds the lock stays closed after a lease has expired, 0 to 3600.
	// This gives whatever the lost holder started time to end. A release does not
	// close the lock.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=3600
	LockDelaySeconds int32 `json:"lockDelaySeconds,omitempty"`
	// How much finished work the lock remembers, 1 to 100, so that it is done only
	// once: see the annotation distlock.dev/once. The oldest is forgotten first. Named
	// work and CronJob ticks each have this limit, so neither evicts the other. Set
	// this while nobody of an earlier version of DistLock uses the lock: they can't
	// hold it any more.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=100
	Remember int32 `json:"remember,omitempty"`
	// Names of what the lock guards, if there are several alike, such as test
	// devices: 1 to 256. Their number is the capacity. Each Shared hold gets as many
	// of them as it has permits, and an Exclusive one gets all. If you remove a
	// name, its holder keeps it. Set this while the lock is free and nobody of an
	// earlier version of DistLock uses it.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:MaxLength=63
	// +kubebuilder:validation:items:Pattern=`^[A-Za-z0-9]([-A-Za-z0-9._]*[A-Za-z0-9])?$`
	Slots []string `json:"slots,omitempty"`
	// Names of other namespaces, at most 64. Jobs there, and LockClaims without a lease,
	// may take this lock if they ask for it as NAMESPACE/NAME. For everybody else there,
	// it does not seem to exist.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=63
	// +kubebuilder:validation:items:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	AllowedNamespaces []string `json:"allowedNamespaces,omitempty"`
	// Makes a lock for each key: whoever asks for the lock orders.4711 gets it, if
	// there is a lock orders with perKey. The controller makes it on first use, with
	// the settings of orders, and removes it when it has not been used for a while.
	// Later changes to allowedNamespaces and hub also apply to existing keys.
	// +optional
	PerKey bool `json:"perKey,omitempty"`
	// No fencing token is smaller. The controller sets this for a lock that it makes
	// for a key, if the tokens of the lock with perKey were raised.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=9223372036854774784
	MinFencingToken int64 `json:"minFencingToken,omitempty"`
	// Makes this one lock with the lock of the same namespace and name in another
	// cluster, the hub: Jobs, and LockClaims without a lease, get it here when it is
	// their turn there. Set, change or remove this while the lock is free.
	// +optional
	Hub *Hub `json:"hub,omitempty"`
}

// Hub is the cluster in which a lock lives that several clusters share.
type Hub struct {
	// The name of its kubeconfig in the Secret distlock-hubs of the controller's
	// namespace.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	Name string `json:"name"`
	// How many seconds this cluster may be cut off from the hub before it stops its
	// Jobs, 300 to 86400. They count from when it last asked the hub, which may be a
	// third of that time earlier. When the Jobs had time to stop, the hub gives the lock
	// to others. A LockClaim keeps the lock, because nobody can stop its work.
	// By default Jobs run on, and the lock stays with this cluster until it is back, or
	// until an administrator deletes its LockClaims at the hub.
	// +optional
	// +kubebuilder:validation:Minimum=300
	// +kubebuilder:validation:Maximum=86400
	LostAfterSeconds *int32 `json:"lostAfterSeconds,omitempty"`
}

// Permits returns how many permits Shared holds can have together: the capacity, or the
// number of slots. It is nil if there may be any number.
func (s *DistLockSpec) Permits() *int32 {
	if len(s.Slots) > 0 {
		return new(int32(len(s.Slots))) //nolint:gosec // at most 256
	}
	return s.Capacity
}

// DistLockStatus says who holds a lock and who waits for it.
type DistLockStatus struct {
	// The last fencing token. Each grant raises it. It never decreases, not even
	// when the lock is deleted and created again. One token is left out when the
	// lock closes.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=9223372036854774784
	FencingToken int64 `json:"fencingToken,omitempty"`
	// The holds: one Exclusive, or up to 256 Shared ones. Whoever grants the lock
	// adds a hold. The holder renews and removes it. The controller removes it when
	// its lease has expired or its object is gone.
	// +optional
	// +listType=map
	// +listMapKey=owner
	// +kubebuilder:validation:MaxItems=256
	Holders []Hold `json:"holders,omitempty"`
	// The first waiters, at most 16, with the next one first. The controller orders
	// and refills the queue. Whoever releases the lock grants it to the first.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=32
	Queue []Waiter `json:"queue,omitempty"`
	// Whether the lock had a capacity or slots when queue was written. If it has neither
	// now, a handover grants the lock exclusively until the controller rewrites queue.
	// +optional
	QueuedWithCapacity bool `json:"queuedWithCapacity,omitempty"`
	// How many wait, including those for which queue has no room. Written by the
	// controller; may be some seconds old.
	// +optional
	// +kubebuilder:validation:Minimum=0
	Waiting int32 `json:"waiting,omitempty"`
	// The owner of the last hold that was granted. It is a selectable field, so a
	// waiter can watch for its own name. It only wakes the waiter. Who holds the
	// lock is in holders.
	// +optional
	// +kubebuilder:validation:MaxLength=320
	LastGranted string `json:"lastGranted,omitempty"`
	// The client of the last waiter that was granted the lock, or empty. It is a
	// selectable field, so one watch is enough for all waiters of a program.
	// +optional
	// +kubebuilder:validation:MaxLength=63
	LastClient string `json:"lastClient,omitempty"`
	// How many seconds the lock stays closed. Each observer counts from when it
	// first saw this value together with this fencingToken. After that, anybody may
	// clear it. Written by whoever ends a hold early (spec.minHoldSeconds) or
	// expires one (spec.lockDelaySeconds).
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=3600
	ClosedSeconds int32 `json:"closedSeconds,omitempty"`
	// The work that has succeeded, the latest last, if spec.remember says so. With
	// spec.hub, the work that this cluster has done: the hub remembers that of all.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=200
	// +kubebuilder:validation:items:MaxLength=128
	Done []string `json:"done,omitempty"`
	// Who has which of spec.slots.
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=256
	Slots []HeldSlot `json:"slots,omitempty"`
	// The slot that was granted last. The search for a free one begins behind it, so
	// that each rests for as long as possible.
	// +optional
	// +kubebuilder:validation:MaxLength=63
	LastSlot string `json:"lastSlot,omitempty"`
	// Which rules the last writer knows. An earlier version of DistLock leaves this
	// out, and would lose what it doesn't know. So its writes are refused on a lock
	// with spec.remember, slots or minFencingToken.
	// +optional
	// +kubebuilder:validation:Minimum=2
	Rules int32 `json:"rules,omitempty"`
}

// HeldSlot is a slot that a hold has.
type HeldSlot struct {
	// The name in spec.slots.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Name string `json:"name"`
	// The owner of the hold.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=320
	Owner string `json:"owner"`
}

// Hold is an owner's entry in a lock. If it has a leaseDurationSeconds, it is
// leased, and ends unless it is renewed. Otherwise it is bound, and ends with the
// object in ref.
//
// +structType=atomic
// +kubebuilder:validation:XValidation:rule="self.fencingToken != oldSelf.fencingToken || (self.mode == oldSelf.mode && self.permits == oldSelf.permits)",message="a hold keeps its mode and permits"
// +kubebuilder:validation:XValidation:rule="self.fencingToken != oldSelf.fencingToken || !has(oldSelf.revokeTime) || (has(self.revokeTime) && self.renewTime == oldSelf.renewTime)",message="a hold with a revokeTime keeps it and cannot be renewed"
type Hold struct {
	// The unique name of this acquisition: job/NAME/UID, claim/UID, or a name that
	// the client chose.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=320
	Owner string `json:"owner"`
	// Exclusive or Shared.
	// +required
	Mode Mode `json:"mode"`
	// How many permits of spec.capacity a Shared hold takes; 1 for an Exclusive
	// one.
	// +required
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1000000
	Permits int32 `json:"permits"`
	// The fencing token. The holder sends it with each write, so that the resource
	// can refuse a lower one than it has seen. It is greater than every token that
	// was granted before under this lock's name.
	// +required
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=9223372036854774784
	FencingToken int64 `json:"fencingToken"`
	// When the hold was granted, by the clock of whoever granted it. For
	// information only.
	// +required
	AcquireTime metav1.MicroTime `json:"acquireTime"`
	// When the hold was last renewed, or granted, by the clock of the holder. Each
	// renewal makes it later. Observers only check whether it has changed.
	// +required
	RenewTime metav1.MicroTime `json:"renewTime"`
	// renewTime plus the lease; absent on a bound hold. For information only: a
	// hold expires when an observer has seen no change of it for the lease and a
	// margin.
	// +optional
	ExpiryTime *metav1.MicroTime `json:"expiryTime,omitempty"`
	// The lease in seconds, 3 to 3600; absent on a bound hold.
	// +optional
	// +kubebuilder:validation:Minimum=3
	// +kubebuilder:validation:Maximum=3600
	LeaseDurationSeconds *int32 `json:"leaseDurationSeconds,omitempty"`
	// When the holder was asked to stop. After that, the hold cannot be renewed.
	// Written by the controller (spec.maxHoldSeconds) or by an administrator.
	// +optional
	RevokeTime *metav1.MicroTime `json:"revokeTime,omitempty"`
	// The Job, LockClaim or Pod behind the hold. It is in the lock's namespace, or in
	// NAMESPACE if its apiVersion is distlock.dev/namespace/NAMESPACE.
	// +optional
	Ref *ObjectRef `json:"ref,omitempty"`
}

// Waiter is a request in a lock's queue. It has what its Hold will have.
type Waiter struct {
	// The unique name of the acquisition, which becomes the Hold's owner.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=320
	Owner string `json:"owner"`
	// Exclusive or Shared.
	// +required
	Mode Mode `json:"mode"`
	// How many permits a Shared request wants; 1 for an Exclusive one.
	// +required
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1000000
	Permits int32 `json:"permits"`
	// The lease in seconds, 3 to 3600; absent when the hold will be bound.
	// +optional
	// +kubebuilder:validation:Minimum=3
	// +kubebuilder:validation:Maximum=3600
	LeaseDurationSeconds *int32 `json:"leaseDurationSeconds,omitempty"`
	// The client of the LockClaim that waits (see LockClaimSpec.Client).
	// +optional
	// +kubebuilder:validation:MaxLength=63
	Client string `json:"client,omitempty"`
	// The Job or LockClaim that waits. It is in the lock's namespace, or in NAMESPACE
	// if its apiVersion is distlock.dev/namespace/NAMESPACE.
	// +optional
	Ref *ObjectRef `json:"ref,omitempty"`
}

// ObjectRef names one object. An object that is created again under the same name
// has another uid, and is another object.
type ObjectRef struct {
	// API version of the object, such as batch/v1.
	// +required
	// +kubebuilder:validation:MaxLength=253
	APIVersion string `json:"apiVersion"`
	// Kind of the object: Job, LockClaim, Pod, or the DistLock of a session.
	// +required
	// +kubebuilder:validation:MaxLength=63
	Kind string `json:"kind"`
	// Name of the object.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`
	Name string `json:"name"`
	// UID of the object.
	// +required
	UID types.UID `json:"uid"`
}

// DistLockList is a list of DistLocks.
//
// +kubebuilder:object:root=true
type DistLockList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []DistLock `json:"items"`
}
