package queue

import (
	"strings"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// Kind is the kind of object that a hold refers to.
type Kind int

// The controller manages Jobs and LockClaims. Other covers pods and any other reference.
const (
	Other Kind = iota
	Job
	Claim
)

// KindOf returns the kind of the object that a hold or waiter refers to.
func KindOf(ref *v1alpha1.ObjectRef) Kind {
	if ref == nil {
		return Other
	}
	marked := ref.APIVersion == v1alpha1.SeveralLocks || strings.HasPrefix(ref.APIVersion, v1alpha1.OtherNamespace)
	switch {
	case ref.Kind == "Job" && (marked || ref.APIVersion == "batch/v1"):
		return Job
	case ref.Kind == "LockClaim" && (marked || ref.APIVersion == v1alpha1.GroupVersion.String()):
		return Claim
	}
	return Other
}
