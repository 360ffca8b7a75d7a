package report

import (
	"errors"

	batchv1 "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
	"github.com/distlock-dev/distlock/internal/diagnosis"
	"github.com/distlock-dev/distlock/internal/protocol"
)

// View is the part of a reconcile that reports need.
type View struct {
	Key types.NamespacedName
	// Lock is the lock after the decision, and State the one before it.
	Lock   *v1alpha1.DistLock
	State  protocol.State
	Jobs   map[types.UID]*batchv1.Job
	Claims map[types.UID]*v1alpha1.LockClaim
	// Pause is the claim that pauses the lock, if any.
	Pause       *v1alpha1.LockClaim
	Blocker     Blocker
	BadRequests []BadRequest
	// Remedy is what a user can do about a missing lock.
	Remedy string
	// HubErr is why the lock's hub is unavailable. HubStops maps an owner to the reason why the hub ends its hold.
	HubErr   error
	HubStops map[string]string
	// Yielding maps an owner to the reason why it yields.
	Yielding map[string]string
}

// IsCrossNamespace reports whether a request is from outside the lock's namespace, where the holder is not disclosed.
func (v View) IsCrossNamespace(r protocol.Request) bool {
	return protocol.NamespaceOf(r.Ref, v.Key.Namespace) != v.Key.Namespace
}

// isSharedOnly reports whether a request is rejected for its mode. A lock that is open to every namespace is not hidden.
func (v View) isSharedOnly(r protocol.Request) bool {
	return errors.Is(v.State.CheckEligible(r, v.Key.Namespace), protocol.ErrSharedOnly)
}

// Blocker is a diagnosis, and whether it has lasted long enough for a warning.
type Blocker struct {
	diagnosis.Blocker
	Persistent bool
}

// BadRequest is a Job whose request can never be granted.
type BadRequest struct {
	Job *batchv1.Job
	Err error
}
