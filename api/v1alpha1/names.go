package v1alpha1

import "strings"

// Annotations that a user sets on a Job or a CronJob. The gate copies those of a
// CronJob to its Jobs. Any other annotation under distlock.dev/ is refused.
const (
	// LockAnnotation names the DistLock that the Job must hold while it has running
	// pods: in the same namespace, or NAMESPACE/NAME. Several are separated by
	// commas: the Job gets all of them or none.
	LockAnnotation = "distlock.dev/lock"
	// ModeAnnotation is the Mode of the hold. Without it the lock decides (see
	// LockClaimSpec.Mode).
	ModeAnnotation = "distlock.dev/mode"
	// PermitsAnnotation is the number of permits that a Shared hold takes, in
	// decimal; by default one.
	PermitsAnnotation = "distlock.dev/permits"
	// AheadAnnotation gives a Job its place in the queue as if it had been created
	// so much earlier, at most an hour: a duration such as 10m.
	AheadAnnotation = "distlock.dev/ahead"
	// WaitTimeoutAnnotation is how long a Job waits for its lock before it fails: a
	// duration such as 30m. By default it waits as long as it takes.
	WaitTimeoutAnnotation = "distlock.dev/wait-timeout"
	// IfHeldAnnotation is Wait, the default, or Skip. With Skip, a Job that is not
	// granted the lock at once fails. If a CronJob has just made it, it is deleted, as
	// if the CronJob had skipped that run.
	IfHeldAnnotation = "distlock.dev/if-held"
	// OnceAnnotation names work that must succeed only once, such as a migration. The
	// lock remembers it (see DistLockSpec.Remember). For the Jobs of a CronJob, this is
	// once for each scheduled time, whichever CronJob makes them.
	OnceAnnotation = "distlock.dev/once"
)

// Annotations of a LockClaim without a lease.
const (
	// RenewedAnnotation renews a claim with spec.renewSeconds whenever its value changes.
	RenewedAnnotation = "distlock.dev/renewed"
	// DoneAnnotation is "true" when the work in spec.once has succeeded. The lock then
	// remembers that, and the hold ends.
	DoneAnnotation = "distlock.dev/done"
	// ForAnnotation is on a claim that another cluster has made: the kind, namespace and
	// name of the object there that wants the lock.
	ForAnnotation = "distlock.dev/for"
	// SlotCountAnnotation is on a member cluster's claim that is Exclusive only by default. If the
	// hub's lock has slots, the claim is Shared instead and requests this many.
	SlotCountAnnotation = "distlock.dev/slot-count"
	// HubAnnotation is on such a claim, too: the name that the other cluster has for this hub.
	HubAnnotation = "distlock.dev/hub"
)

// InheritedHubAnnotation is set by the controller on a per-key lock whose spec.hub comes from its
// parent. Its value is the name of that hub.
const InheritedHubAnnotation = "distlock.dev/inherited-hub"

// SkipIfHeld is the value of IfHeldAnnotation, and of LockClaimSpec.IfHeld, for those that do
// not wait.
const SkipIfHeld = "Skip"

// Reasons of the condition with which a Job ends that gave up waiting: Complete if its work
// is done already, and Failed otherwise. None of its pods has started. They are also reasons of a
// LockClaim's Granted condition.
const (
	// ReasonLockHeld: the lock was not free, and the Job or claim does not wait.
	ReasonLockHeld = "LockHeld"
	// ReasonWaitTimeout: the Job or claim has waited for as long as it asked to.
	ReasonWaitTimeout = "WaitTimeout"
	// ReasonAlreadyDone: the lock remembers the work of the Job's OnceAnnotation.
	ReasonAlreadyDone = "AlreadyDone"
)

// StatusRules is what this version writes into status.rules.
const StatusRules = 2

// GatedValue returns the value of GatedLabel for a Job with this LockAnnotation.
func GatedValue(lock string) string {
	if strings.ContainsAny(lock, ",/") {
		return "v2"
	}
	return "true"
}

// RequestAnnotations has all annotations with which a Job or a CronJob asks for a lock.
var RequestAnnotations = []string{LockAnnotation, ModeAnnotation, PermitsAnnotation, AheadAnnotation, WaitTimeoutAnnotation, IfHeldAnnotation, OnceAnnotation}

// Marks that only the controller and the gate write.
const (
	// GatedLabel is on every Job that the gate put behind its lock, and on its pods:
	// "true", or "v2" if it has several locks or one of another namespace, which
	// earlier versions of the controller don't know.
	GatedLabel = "distlock.dev/gated"
	// TokenAnnotation is the fencing token, in decimal, on the pod template of a
	// gated Job, and so on its pods.
	TokenAnnotation = "distlock.dev/fencing-token" //nolint:gosec // the name of an annotation
	// SlotAnnotation has the names of the slots of a gated Job, separated by commas, on
	// its pod template, and so on its pods (see DistLockSpec.Slots).
	SlotAnnotation = "distlock.dev/slot"
	// QueuedAtAnnotation is when a revoked Job went back to the end of the queue,
	// in RFC 3339 with microseconds. It decides the place of the Job, instead of
	// its creationTimestamp.
	QueuedAtAnnotation = "distlock.dev/queued-at"
	// RevokedTokenAnnotation is the fencing token, in decimal, of the last hold
	// that a Job lost by a revocation.
	RevokedTokenAnnotation = "distlock.dev/revoked-token" //nolint:gosec // the name of an annotation
)

// GuardHoldsLabel is "true" on a namespace in which only the holder ends its hold. The
// policies distlock-guard-holds and distlock-guard-claims see to that.
const GuardHoldsLabel = "distlock.dev/guard-holds"

// Marks of objects that are fenced (package fence).
const (
	// FenceAnnotation is the greatest fencing token, in decimal, that an object was
	// written with.
	FenceAnnotation = "fence.distlock.dev/token"
	// FencedLabel is "true" on the objects whose token the policy in config/fence
	// guards.
	FencedLabel = "fence.distlock.dev/fenced"
)

// SeveralLocks is the apiVersion in the ref of a hold or waiter whose Job or LockClaim wants
// several locks.
const SeveralLocks = "distlock.dev/several"

// OtherNamespace is how the apiVersion begins in the ref of a hold or waiter whose Job or
// LockClaim is in another namespace than the lock. The name of the namespace follows.
const OtherNamespace = "distlock.dev/namespace/"

// Environment of every container of a gated Job.
const (
	// LockNameEnv is the name of the lock the Job holds.
	LockNameEnv = "DISTLOCK_NAME"
	// TokenEnv is the fencing token, in decimal.
	TokenEnv = "DISTLOCK_FENCING_TOKEN" //nolint:gosec // the name of a variable
	// SlotEnv has the names of the Job's slots, separated by commas. It is empty if the
	// lock has no slots.
	SlotEnv = "DISTLOCK_SLOT"
)

// A cluster whose locks live in another one, the hub, renews a Lease with this name there, in the
// namespace of its LockClaims. Its label says that the namespace stands for a cluster.
const (
	MemberLease = "distlock-member"
	MemberLabel = "distlock.dev/member"
)

// Where config/default installs the controller. The policies recognize it by this
// service account.
const (
	ControllerNamespace      = "distlock-system"
	ControllerServiceAccount = "distlock-controller-manager"
	ControllerUser           = "system:serviceaccount:" + ControllerNamespace + ":" + ControllerServiceAccount
)

// Bounds that the schema sets and code must know.
const (
	// MaxHolders is how many holds a lock can have at once.
	MaxHolders = 256
	// MaxQueue is how many waiters a lock's status stores. The schema also accepts
	// 32, as earlier versions stored.
	MaxQueue = 16
	// MaxToken is the greatest fencing token, 9223372036854774784. It fits a signed
	// 64-bit integer, such as a database's BIGINT. It is also exact as a double, as
	// a bound in a schema must be.
	MaxToken = 1<<63 - 1024
	// DefaultLeaseSeconds is the default of DistLockSpec.LeaseDurationSeconds.
	DefaultLeaseSeconds = 15
)
