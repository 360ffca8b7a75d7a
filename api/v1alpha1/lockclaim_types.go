package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// LockClaim is a place in a lock's queue, and then the hold itself. Create it, wait
// for its Granted condition (kubectl wait --for=condition=Granted), work, and
// delete it. Deleting it gives up the place or the hold.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=lc
// +kubebuilder:selectablefield:JSONPath=`.spec.lockName`
// +kubebuilder:printcolumn:name="Lock",type=string,JSONPath=`.spec.lockName`
// +kubebuilder:printcolumn:name="Granted",type=string,JSONPath=`.status.conditions[?(@.type=="Granted")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Granted")].reason`
// +kubebuilder:printcolumn:name="Token",type=integer,JSONPath=`.status.fencingToken`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type LockClaim struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// What the claim asks for; immutable.
	// +required
	Spec LockClaimSpec `json:"spec"`
	// Whether the claim is granted. The controller writes this for a claim without a
	// lease, for one on several locks, and for one that it can't delete. The holder of
	// any other claim watches the lock itself.
	// +optional
	Status LockClaimStatus `json:"status,omitempty"`
}

// LockClaimSpec is what a claim asks for.
//
// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="spec is immutable: delete the LockClaim and create another"
// +kubebuilder:validation:XValidation:rule="!has(self.mode) || self.mode == 'Shared' || !has(self.permits) || self.permits == 1",message="spec.permits goes with mode Shared: leave it out, or set spec.mode to Shared"
// +kubebuilder:validation:XValidation:rule="!has(self.permits) || !self.lockName.contains(',')",message="spec.permits goes with one lock, and spec.lockName names several: leave one of them out"
// +kubebuilder:validation:XValidation:rule="!self.lockName.contains('/') || (!self.lockName.contains(',') && !has(self.leaseDurationSeconds))",message="spec.lockName: a lock of another namespace is for a claim with one lock and without a lease"
// +kubebuilder:validation:XValidation:rule="self.lockName.split(',').all(l, self.lockName.split(',').exists_one(m, m == l))",message="spec.lockName must name each lock once"
// +kubebuilder:validation:XValidation:rule="!has(self.leaseDurationSeconds) || (!has(self.ifHeld) && !has(self.waitTimeoutSeconds))",message="spec.ifHeld and spec.waitTimeoutSeconds go with a claim without a lease: who renews a hold deletes the claim to give up"
// +kubebuilder:validation:XValidation:rule="!has(self.waitTimeoutSeconds) || !has(self.ifHeld) || self.ifHeld != 'Skip'",message="spec.waitTimeoutSeconds goes with waiting, and spec.ifHeld is Skip: leave one of them out"
// +kubebuilder:validation:XValidation:rule="!has(self.leaseDurationSeconds) && !self.lockName.contains(',') || (!has(self.once) && !has(self.renewSeconds))",message="spec.once and spec.renewSeconds go with a claim on one lock, without a lease"
type LockClaimSpec struct {
	// The name of the DistLock, in the claim's namespace, or NAMESPACE/NAME if a lock
	// of another one allows that. If the claim wants several locks, up to 8, separate
	// their names by commas. It gets all of them or none.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^([a-z0-9]([-a-z0-9]*[a-z0-9])?/)?[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*(,[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*){0,7}$`
	LockName string `json:"lockName"`
	// Exclusive or Shared. The default is Shared on a lock with a capacity, and
	// Exclusive on one without.
	// +optional
	Mode *Mode `json:"mode,omitempty"`
	// How many permits of the lock's capacity a Shared claim takes; by default one.
	// More than the capacity are never granted.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=1000000
	Permits *int32 `json:"permits,omitempty"`
	// The lease in seconds, 3 to 3600, if the holder renews its hold on the
	// DistLock itself, as the Go client does. Without it, the hold needs no
	// renewal: it is bound to the claim, and ends when the claim is deleted.
	// +optional
	// +kubebuilder:validation:Minimum=3
	// +kubebuilder:validation:Maximum=3600
	LeaseDurationSeconds *int32 `json:"leaseDurationSeconds,omitempty"`
	// How many seconds earlier than it was created the claim is served, for urgent
	// work: at most 3600.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=3600
	AheadSeconds *int32 `json:"aheadSeconds,omitempty"`
	// Wait, the default, or Skip. With Skip, a claim that is not granted the lock at
	// once does not wait: its Granted condition gets the reason LockHeld.
	// +optional
	// +kubebuilder:validation:Enum=Wait;Skip
	IfHeld string `json:"ifHeld,omitempty"`
	// How many seconds the claim waits at most, up to 2592000 (30 days). Then its
	// Granted condition gets the reason WaitTimeout. By default it waits as long as
	// it takes.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=2592000
	WaitTimeoutSeconds *int32 `json:"waitTimeoutSeconds,omitempty"`
	// Work that must succeed only once, such as a migration, if the lock remembers any (see
	// DistLockSpec.Remember). If it has succeeded before, the Granted condition gets the
	// reason AlreadyDone. When it succeeds, set the claim's annotation distlock.dev/done to
	// "true", wait until the condition says Lost, and delete the claim.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9]([-A-Za-z0-9._]{0,98}[A-Za-z0-9])?(@[0-9]{1,20})?$`
	Once string `json:"once,omitempty"`
	// How many seconds the claim lasts, 60 to 2592000 (30 days), unless its annotation
	// distlock.dev/renewed gets another value in that time. Then the controller deletes
	// it, and its hold ends. By default it lasts until somebody deletes it.
	// +optional
	// +kubebuilder:validation:Minimum=60
	// +kubebuilder:validation:Maximum=2592000
	RenewSeconds *int32 `json:"renewSeconds,omitempty"`
	// A name that a program chooses for itself, at most 63 characters. When the
	// claim is granted the lock, the DistLock's status.lastClient has this name. So
	// the program needs only one watch, however many claims it has.
	// +optional
	// +kubebuilder:validation:MaxLength=63
	Client string `json:"client,omitempty"`
}

// GrantedCondition is the condition type of a LockClaim: True while it holds the
// lock.
const GrantedCondition = "Granted"

// Reasons of the Granted condition.
const (
	// ReasonGranted: the claim holds the lock.
	ReasonGranted = "Granted"
	// ReasonWaiting: the claim is in the lock's queue.
	ReasonWaiting = "Waiting"
	// ReasonRevoked: the hold was revoked; stop, and delete the claim.
	ReasonRevoked = "Revoked"
	// ReasonLost: the hold ended although the claim is still there; stop, and
	// delete the claim.
	ReasonLost = "Lost"
	// ReasonLockNotFound: there is no DistLock with that name yet.
	ReasonLockNotFound = "LockNotFound"
	// ReasonTooManyPermits: the claim asks for more permits than the lock's
	// capacity.
	ReasonTooManyPermits = "TooManyPermits"
)

// LockClaimStatus says whether a claim is granted.
type LockClaimStatus struct {
	// The fencing token of the hold; absent until the claim is granted.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=9223372036854774784
	FencingToken int64 `json:"fencingToken,omitempty"`
	// The greatest fencing token that the controller withdrew before the claim was
	// granted, for example because another of its locks was held. The claim is only
	// granted with a greater token.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=9223372036854774784
	RevokedToken int64 `json:"revokedToken,omitempty"`
	// The names of the claim's slots, separated by commas, if the lock has slots (see
	// DistLockSpec.Slots).
	// +optional
	// +kubebuilder:validation:MaxLength=16384
	Slot string `json:"slot,omitempty"`
	// Granted is True while the claim holds the lock. Otherwise it is False, with
	// the reason Waiting, LockNotFound, TooManyPermits, LockHeld, WaitTimeout, AlreadyDone,
	// Revoked or Lost.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=8
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// LockClaimList is a list of LockClaims.
//
// +kubebuilder:object:root=true
type LockClaimList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []LockClaim `json:"items"`
}
