package protocol

import (
	"errors"
	"time"

	"github.com/distlock-dev/distlock/api/v1alpha1"
)

// IsBlockedBy reports whether some holds of a lock would keep a request from being granted, even if every other holder
// released the lock and no other request were waiting.
func IsBlockedBy(holds []v1alpha1.Hold, spec v1alpha1.DistLockSpec, request v1alpha1.Waiter) bool {
	if len(holds) == 0 {
		return false
	}
	best := State{Spec: v1alpha1.DistLockSpec{Capacity: spec.Permits()}, Status: v1alpha1.DistLockStatus{Holders: holds}}
	_, err := best.Grant(request, time.Time{})
	return errors.Is(err, ErrHeld)
}
