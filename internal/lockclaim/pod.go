package lockclaim

import (
	"regexp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// OwnerPod returns the pod that owns a claim, or nil. This pod does the work under the lock.
func OwnerPod(c *v1alpha1.LockClaim) *v1alpha1.ObjectRef {
	for _, o := range c.OwnerReferences {
		if IsPodOwner(o) {
			return &v1alpha1.ObjectRef{APIVersion: o.APIVersion, Kind: o.Kind, Name: o.Name, UID: o.UID}
		}
	}
	return nil
}

// IsPodOwner reports whether one of a claim's owners is a pod.
func IsPodOwner(o metav1.OwnerReference) bool { return o.Kind == "Pod" && o.APIVersion == "v1" }

// Startup identifies the start of a pod that a startup claim covers. The pod is in the claim's namespace.
//
// The pod does not own the claim, because a foreground deletion would collect the claim while the containers run.
type Startup struct {
	Pod string
	UID types.UID
	// Run is unique to each run of the init container, which repeats it in its termination message. A pod status
	// without it may describe an earlier start, as after a reboot.
	Run string
}

// String returns the value of UntilReadyAnnotation.
func (s Startup) String() string { return s.Pod + "/" + string(s.UID) + "/" + s.Run }

var untilReady = regexp.MustCompile(`^([-.a-z0-9]{1,253})/([-\w]{1,128})/(\w{8,64})$`)

// StartupOf returns the start that a claim covers. It reports false for nil, and for a claim with a lease or without a
// valid UntilReadyAnnotation.
func StartupOf(c *v1alpha1.LockClaim) (Startup, bool) {
	if c == nil || c.Spec.LeaseDurationSeconds != nil {
		return Startup{}, false
	}
	parts := untilReady.FindStringSubmatch(c.Annotations[v1alpha1.UntilReadyAnnotation])
	if parts == nil {
		return Startup{}, false
	}
	return Startup{Pod: parts[1], UID: types.UID(parts[2]), Run: parts[3]}, true
}

// IsInterrupted reports whether the init container of a startup claim has exited on a signal, without the lock. Its
// pod is being deleted, or else its next run confirms the claim.
func IsInterrupted(c *v1alpha1.LockClaim) bool {
	_, isStartup := StartupOf(c)
	return isStartup && IsUnconfirmed(c)
}

// YieldsOnFailure reports whether a startup claim was created with --yield-on-failure.
func YieldsOnFailure(c *v1alpha1.LockClaim) bool {
	return c.Annotations[v1alpha1.YieldOnFailureAnnotation] == "true"
}
